package contentstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
)

const (
	// failureTTL is how long a failed fetch is remembered, so that not every caller
	// starts another one.
	failureTTL = 15 * time.Second
	// maxFetches limits the fetches that run or wait, and the failures remembered.
	maxFetches = 4096
)

// ErrHeld means that content must not be fetched now, neither from a node nor from upstream, for example
// because the data cap is reached.
var ErrHeld = errors.New("held back by RedFlag")

// ErrDeclined ends a fetch because the caller prefers to get the same bytes in another way. It is not logged as a
// failure.
var ErrDeclined = errors.New("there is no cheaper way to the content")

// ErrNoLink means that a request or its answer was lost on the way. It says nothing about the content.
// Wrap it with %w, so that its reason reaches other processes.
var ErrNoLink error = api.Errorf(api.CodeUnavailable, "no node answers").WithReason(api.ReasonNoLink)

// IsNoLink reports whether err is ErrNoLink, from this process or from another one.
func IsNoLink(err error) bool { return api.ReasonOf(err) == api.ReasonNoLink }

// Fetches runs at most one fetch of each content, whatever the number of callers that need
// it. It is safe for concurrent use.
type Fetches struct {
	cfg   FetchesConfig
	moved atomic.Int64 // grows with every byte of every fetch

	ctx     context.Context //nolint:containedctx // the parent of all fetches, which outlive the requests that started them
	stop    context.CancelFunc
	work    sync.WaitGroup
	mu      sync.Mutex
	running map[string]*Progress // by SHA-256
}

// FetchFunc gets content and adds it to the store. It returns the source for the log.
type FetchFunc func(ctx context.Context, c api.Content, p *Progress) (from string, err error)

// FetchesConfig configures Fetches. Store and Logger are required.
type FetchesConfig struct {
	Store *Store
	// Fetch is what Obtain calls. A caller that only uses ObtainWith needs none.
	Fetch FetchFunc
	// Early reports whether callers may use large content before it is complete here. They can if they download it
	// through BitTorrent, for which they need only its torrent.
	Early  func() bool
	Logger hclog.Logger
}

// NewFetches returns Fetches. The caller must call Close.
func NewFetches(cfg FetchesConfig) *Fetches {
	f := &Fetches{cfg: cfg, running: map[string]*Progress{}}
	f.ctx, f.stop = context.WithCancel(context.Background())
	return f
}

// Close ends all fetches and waits for them. Partial files stay, and the next fetch
// continues with them.
func (f *Fetches) Close() {
	f.stop()
	f.work.Wait()
}

// Progress is the state of one fetch.
type Progress struct {
	all   *Fetches
	done  atomic.Int64 // bytes of this content
	ready *outcome     // the content can be used, or the fetch has failed
	ended *outcome     // the fetch has returned

	cancel  context.CancelFunc
	callers atomic.Int32 // number of callers that are waiting for this fetch
}

// outcome is a result that is set once, and that several goroutines can wait for.
type outcome struct {
	once  sync.Once
	known chan struct{}
	err   error // valid once known is closed
}

func newOutcome() *outcome { return &outcome{known: make(chan struct{})} }

// set sets the outcome. Only the first call has an effect.
func (v *outcome) set(err error) {
	v.once.Do(func() {
		v.err = err
		close(v.known)
	})
}

// Add records that n more bytes of the content have been processed, usually downloaded.
func (p *Progress) Add(n int64) {
	p.all.moved.Add(n)
	p.done.Add(n)
}

// Reset sets the progress back to zero, before the content is fetched in another way.
func (p *Progress) Reset() { p.done.Store(0) }

// Done returns how many bytes of the content have arrived.
func (p *Progress) Done() int64 { return p.done.Load() }

// BytesFetched returns the bytes that all fetches have processed so far. Callers compare two readings to detect a
// stall.
func (f *Fetches) BytesFetched() int64 { return f.moved.Load() }

// Settle wakes all callers that wait for the content. A nil err tells them that the content can be used. Only the
// first call has an effect.
func (p *Progress) Settle(err error) { p.ready.set(err) }

// State returns the state of content, and whether it is ready.
func (f *Fetches) State(c api.Content) (api.ContentState, bool) {
	item, ok := f.cfg.Store.Get(c.SHA256)
	if !ok || item.Size != c.Size {
		return api.ContentState{}, false
	}
	if !f.cfg.Store.Ready(item) && (!f.isEarlyEnabled() || !f.Runs(c.SHA256)) {
		return api.ContentState{}, false
	}
	f.cfg.Store.Use(c.SHA256)
	return api.ContentState{Ready: true, InfoHash: item.InfoHash, PieceLength: item.PieceLength, Modified: f.cfg.Store.Modified(c.SHA256)}, true
}

func (f *Fetches) isEarlyEnabled() bool { return f.cfg.Early != nil && f.cfg.Early() }

// Runs reports whether a fetch of the content is running, or has failed within the last failureTTL.
func (f *Fetches) Runs(sha256 string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.running[sha256] != nil
}

// Obtain returns the state of content, and starts a fetch if the content is neither stored nor being fetched. It
// blocks until the content is ready, but at most for wait; then the state has only the progress. The fetch continues
// when ctx ends.
func (f *Fetches) Obtain(ctx context.Context, c api.Content, wait time.Duration) (api.ContentState, error) {
	return f.ObtainWith(ctx, c, wait, f.cfg.Fetch)
}

// ObtainWith is like Obtain, but a new fetch calls the given function instead of FetchesConfig.Fetch.
func (f *Fetches) ObtainWith(ctx context.Context, c api.Content, wait time.Duration, fetch FetchFunc) (api.ContentState, error) {
	if state, ok := f.State(c); ok {
		return state, nil
	}
	p, err := f.start(ctx, c, fetch)
	if err != nil {
		return api.ContentState{}, err
	}
	p.callers.Add(1)
	defer p.callers.Add(-1)
	timer := time.NewTimer(wait)
	defer timer.Stop()
	// Wait until the content is ready. If it is gone again by then, because its download has failed, wait for the
	// result of the whole fetch.
	for _, v := range []*outcome{p.ready, p.ended} {
		select {
		case <-v.known:
		case <-timer.C:
			// Report the progress of all fetches, so that the caller sees no stall while this one is queued.
			return api.ContentState{Progress: f.moved.Load(), Done: min(p.done.Load(), c.Size)}, nil
		case <-ctx.Done():
			return api.ContentState{}, ctx.Err()
		}
		if errors.Is(v.err, context.Canceled) && f.ctx.Err() == nil { // StopUnwanted has cancelled it; the next call starts it again
			return api.ContentState{Progress: f.moved.Load()}, nil
		}
		if v.err != nil && v == p.ended { // the content exists, so the caller should try another member
			return api.ContentState{}, fmt.Errorf("%w: %w", api.Errorf(api.CodeUnavailable, "the transfer of content %s failed", c.SHA256), v.err)
		}
		if v.err != nil {
			return api.ContentState{}, v.err
		}
		if state, ok := f.State(c); ok {
			return state, nil
		}
	}
	return api.ContentState{}, api.Errorf(api.CodeUnavailable, "content %s was evicted", c.SHA256)
}

// StopUnwanted ends the fetches that no caller waits for. The next fetch continues with their partial files.
func (f *Fetches) StopUnwanted() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.running {
		if p.callers.Load() == 0 {
			p.cancel()
		}
	}
}

// Forget removes the record of a finished fetch, so that the next caller retries at once instead of getting the
// remembered error.
func (f *Fetches) Forget(sha256 string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p := f.running[sha256]; p != nil {
		select {
		case <-p.ended.known:
			delete(f.running, sha256)
		default:
		}
	}
}

// start returns the running fetch of content, or starts one.
func (f *Fetches) start(ctx context.Context, c api.Content, fetch FetchFunc) (*Progress, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p := f.running[c.SHA256]; p != nil {
		return p, nil
	}
	if len(f.running) >= maxFetches || f.ctx.Err() != nil {
		return nil, api.Errorf(api.CodeRateLimited, "too many contents are being fetched")
	}
	work, cancel := context.WithCancel(context.WithoutCancel(ctx)) // the new context keeps the correlation ID for the log
	stop := context.AfterFunc(f.ctx, cancel)                       //nolint:contextcheck // the fetch outlives the request, and ends with Close
	p := &Progress{all: f, ready: newOutcome(), ended: newOutcome(), cancel: cancel}
	f.running[c.SHA256] = p
	f.work.Go(func() {
		defer cancel()
		defer stop()
		f.run(work, c, p, fetch)
	})
	return p, nil
}

// run fetches content and logs the result.
func (f *Fetches) run(ctx context.Context, c api.Content, p *Progress, fetch FetchFunc) {
	log := telemetry.For(ctx, f.cfg.Logger).With("name", ItemOf(c).Name, "sha256", c.SHA256, "bytes", c.Size)
	began := time.Now()
	from, err := fetch(ctx, c, p)
	if err == nil { // log before the callers wake up, so that they find the line
		log.Info(telemetry.MessageContentFetched, "from", from, "ms", time.Since(began).Milliseconds())
	}
	// Remember a failure for a while, except ErrHeld and ErrDeclined: a hold can end at any moment, and a declined
	// caller retries at once in another way.
	remember := err != nil && ctx.Err() == nil && !errors.Is(err, ErrHeld) && !errors.Is(err, ErrDeclined)
	if !remember {
		f.remove(c.SHA256, p)
	}
	p.ended.set(err) // first, because a caller that Settle wakes may call Forget
	p.Settle(err)
	if remember {
		log.Warn("content not fetched", "from", from, telemetry.KeyError, err)
		backoff.Sleep(ctx, failureTTL)
		f.remove(c.SHA256, p)
	}
}

// remove deletes p from the running fetches, unless a newer fetch of the same content has replaced it.
func (f *Fetches) remove(sha256 string, p *Progress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running[sha256] == p {
		delete(f.running, sha256)
	}
}
