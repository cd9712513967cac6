// Package bring uploads files that no node has any more, when the answer to a poll asks for them. Package bringproto has the
// steps.
//
// It must never upload a file that no signed version names, that did not come from the cluster, or that is private.
package bring

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/fetch/link"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/meter"
	"redflag/internal/wire/bringproto"
	"redflag/p2p/contentstore"
)

const (
	// patience is how long a request may make no progress.
	patience = 2 * time.Minute
	// The pause after a search has failed doubles from firstPause to lastPause.
	firstPause = 2 * time.Second
	lastPause  = time.Hour
)

// Config configures a Bringer. Every field is required.
type Config struct {
	Files Files
	// HTTP sends requests to nodes within the machine's limits. It must not limit the time of a request.
	HTTP  *http.Client
	Link  *link.Link
	Meter *meter.Meter
	// Metered reports whether traffic on the machine's link costs money, or counts against a data cap.
	Metered     func() bool
	RequestPoll func()
	Logger      hclog.Logger
}

// Bringer does what the answers to polls ask for.
type Bringer struct {
	cfg   Config
	log   hclog.Logger
	asked backoff.Signal

	mu     sync.Mutex
	search search // of the last answer
	turn   bool   // an answer has asked for the files since the last upload

	// Only Run uses these.
	answered search          // the search for which the node has this machine's offer
	offered  map[string]file // by key
}

// search is one search of one node. The zero search is none.
type search struct {
	addr   string
	number uint32
}

// New returns a Bringer. The caller must call Run.
func New(cfg Config) *Bringer { return &Bringer{cfg: cfg, log: cfg.Logger.Named("bring")} }

// Polled takes the answer of the node at addr. It does not block.
func (b *Bringer) Polled(addr string, resp *api.PollResponse) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.search = search{}
	if resp.Search != 0 {
		b.search = search{addr, resp.Search}
		b.turn = b.turn || resp.Bring
		b.asked.Notify()
	}
}

func (b *Bringer) takeRequest() (s search, turn bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	turn = b.turn
	b.turn = false
	return b.search, turn
}

// Run offers and uploads files until ctx ends. What fails is tried again after a later poll.
func (b *Bringer) Run(ctx context.Context) error {
	defer b.cfg.HTTP.CloseIdleConnections()
	ctx = b.cfg.Meter.WithPurpose(ctx, meter.Payloads)
	pause := backoff.Backoff{Base: firstPause, Limit: lastPause}
	var notBefore time.Time
	for range backoff.Rounds(ctx, 0, &b.asked) {
		s, turn := b.takeRequest()
		if s.number == 0 {
			continue
		}
		node := api.MemberClient(b.cfg.HTTP, "https://"+s.addr)
		node.Timeout = patience
		if s != b.answered && time.Now().After(notBefore) {
			if err := b.answer(ctx, node); err != nil {
				b.log.Info("search for missing files not finished", telemetry.KeyError, err)
				notBefore = time.Now().Add(pause.Next())
			} else {
				b.answered = s
				pause.Reset()
			}
		}
		if !turn {
			continue
		}
		if err := b.bringAll(ctx, node); err != nil && ctx.Err() == nil {
			b.log.Warn("missing file not brought to the node", telemetry.KeyError, err)
		}
	}
	return nil
}

// answer offers the missing files that this machine may bring. It offers what it has found even if it could not check all.
func (b *Bringer) answer(ctx context.Context, node *api.Client) error {
	var list bringproto.List
	if err := node.Do(ctx, http.MethodGet, bringproto.PathList, nil, &list); err != nil {
		return err
	}
	found, unchecked := b.cfg.Files.find(ctx, list)
	if len(found) == 0 && len(b.offered) == 0 {
		return unchecked
	}
	b.offered = found
	if err := b.sendOffer(ctx, node); err != nil {
		return err
	}
	b.cfg.RequestPoll()
	return unchecked
}

func (b *Bringer) sendOffer(ctx context.Context, node *api.Client) error {
	offer := bringproto.Offer{Keys: slices.Sorted(maps.Keys(b.offered)), Metered: b.cfg.Metered()}
	return node.Do(ctx, http.MethodPost, bringproto.PathOffer, offer, nil)
}

// errUnable means that this machine cannot bring a file after all, so that the node should ask another.
var errUnable = errors.New("this machine cannot bring the file")

// bringAll uploads files for as long as the node names one. It uploads each offer once: a node that asks again must search again.
func (b *Bringer) bringAll(ctx context.Context, node *api.Client) error {
	for {
		var next bringproto.Next
		if err := node.Do(ctx, http.MethodPost, bringproto.PathNext, struct{}{}, &next); err != nil || next.Key == "" {
			return err
		}
		f, offered := b.offered[next.Key]
		if !offered {
			return b.sendOffer(ctx, node)
		}
		err := b.upload(ctx, node, f, next)
		if err != nil && !errors.Is(err, errUnable) {
			return err
		}
		delete(b.offered, next.Key)
		if err == nil {
			b.log.Info("missing file brought to the node", "target", f.target, "sha256", f.SHA256, "bytes", f.Size)
			continue
		}
		b.log.Info("offer of a missing file withdrawn", "target", f.target, "sha256", f.SHA256, telemetry.KeyError, err)
		if err := b.sendOffer(ctx, node); err != nil {
			return err
		}
	}
}

// upload sends the rest of a file, if that fits into the site's data cap. Like a prefetch, it leaves the end of the cap to updates.
func (b *Bringer) upload(ctx context.Context, node *api.Client, f file, next bringproto.Next) error {
	content, err := f.openAt(next.Offset)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnable, err)
	}
	defer content.Close()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	rest := &sending{Reader: io.LimitReader(content, f.Size-next.Offset)}
	rest.left.Store(f.Size - next.Offset)
	cost := link.Download{Name: "upload " + f.SHA256, Priority: link.Prefetch, Missing: rest.left.Load}
	reservation, err := b.cfg.Link.Begin(ctx, cost, func(over *link.OverDataCapError) { stop(over) })
	if err == nil {
		defer reservation.End()
		err = rest.send(ctx, node, bringproto.PathFiles+next.Key+"?"+bringproto.QueryOffset+"="+strconv.FormatInt(next.Offset, 10))
	}
	if over, ok := errors.AsType[*link.OverDataCapError](errors.Join(err, context.Cause(ctx))); ok && err != nil {
		return fmt.Errorf("%w: %w", errUnable, over)
	}
	return err
}

// sending is the body of an upload.
type sending struct {
	io.Reader
	left  atomic.Int64 // bytes
	moved func()
}

// Read implements io.Reader.
func (s *sending) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	s.left.Add(-int64(n))
	s.moved()
	return n, err
}

// send uploads the body for as long as that makes progress.
func (s *sending) send(ctx context.Context, node *api.Client, path string) error {
	ctx, watch := contentstore.WatchStall(ctx, func() time.Duration { return patience })
	defer watch.Stop()
	s.moved = watch.Moved
	return api.MemberClient(node.HTTP, node.Server()).Upload(ctx, path, s, s.left.Load(), nil)
}
