package archives

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
)

const (
	// interval is the least time between two requests to an archive.
	interval = time.Second
	// The pause after a failed request doubles from firstPause to lastPause, unless the archive asks for a longer one.
	firstPause = 5 * time.Second
	lastPause  = time.Hour
	// patience is the longest pause that a caller waits for. During a longer one, machines fetch whole files.
	patience = time.Minute
	tries    = 3
	// downloadTime bounds the search for one version and its download, for which all others wait.
	downloadTime = 30 * time.Minute
	// answerLife is how long an archive is not asked again for a version.
	answerLife = 7 * 24 * time.Hour
	// doubtfulMisses is the number of missing versions in a row that suggests a wrong URL.
	doubtfulMisses = 20
	// mostShrinkage is how many times as large as its update an earlier version may be.
	mostShrinkage = 4
)

// archive is one server. It is asked for one version at a time.
type archive struct {
	cfg     Config
	url     string
	failure atomic.Pointer[Failure]

	turn    chan struct{} // held while the fields below are used
	layout  layout
	answers map[Wanted]answer
	misses  int           // in a row
	next    time.Time     // of the next request
	pause   time.Duration // zero unless the last request has failed
	refusal error         // the reason for the pause
}

// answer has a zero file for a version that the archive lacks.
type answer struct {
	file api.Content
	at   time.Time
}

func newArchive(cfg Config, url string) *archive {
	url = strings.TrimRight(url, "/")
	return &archive{cfg: cfg, url: url, turn: make(chan struct{}, 1), layout: layoutOf(url), answers: map[Wanted]answer{}}
}

func (a *archive) fetch(ctx context.Context, w Wanted) (api.Content, error) {
	select {
	case a.turn <- struct{}{}:
		defer func() { <-a.turn }()
	case <-ctx.Done():
		return api.Content{}, ctx.Err()
	}
	maps.DeleteFunc(a.answers, func(_ Wanted, old answer) bool { return time.Since(old.at) > answerLife })
	// A file serves every update. A miss counts only for one, because its URL and size are an agent's claims.
	anyUpdate := Wanted{Package: w.Package}
	if known, ok := a.answers[anyUpdate]; ok && a.cfg.Mirror.Complete(known.file) {
		return known.file, nil
	}
	if _, missed := a.answers[w]; missed {
		return api.Content{}, ErrMissing
	}
	file, err := a.download(ctx, w)
	if ctx.Err() != nil {
		return api.Content{}, ctx.Err()
	}
	switch {
	case err == nil:
		a.answers[anyUpdate] = answer{file, time.Now()}
	case errors.Is(err, ErrMissing), errors.Is(err, errWrongFile):
		a.answers[w] = answer{at: time.Now()}
	}
	a.report(err)
	return file, err
}

// report sets the archive's failure by the outcome of a download.
func (a *archive) report(err error) {
	if err == nil {
		a.misses = 0
	}
	if errors.Is(err, ErrMissing) {
		a.misses++
		err = nil
	}
	if err == nil && a.misses >= doubtfulMisses {
		err = fmt.Errorf("it has none of the last %d versions that it was asked for", a.misses)
	}
	if err == nil {
		a.failure.Store(nil)
		return
	}
	a.failure.Store(&Failure{a.url, err, time.Now()})
}

func (a *archive) download(ctx context.Context, w Wanted) (api.Content, error) {
	if w.UpdateSize > a.cfg.Mirror.FreeDisk()/mostShrinkage {
		return api.Content{}, errors.New("the disk of this node is nearly full")
	}
	if err := os.MkdirAll(a.cfg.Scratch, 0o700); err != nil {
		return api.Content{}, err
	}
	file, err := os.CreateTemp(a.cfg.Scratch, "")
	if err != nil {
		return api.Content{}, err
	}
	defer os.Remove(file.Name()) //nolint:errcheck // the node empties the directory when it starts
	defer file.Close()
	receiving, cancel := context.WithTimeout(ctx, downloadTime)
	defer cancel()
	body, err := a.layout.open(receiving, a.get, w)
	if err != nil {
		return api.Content{}, err
	}
	defer body.Close()
	limit := mostShrinkage * w.UpdateSize
	size, err := io.Copy(file, io.LimitReader(body, limit+1))
	if err != nil {
		return api.Content{}, err
	}
	if size > limit { // the package has been split, or the answer has no end
		return api.Content{}, fmt.Errorf("%w in at most %s", ErrMissing, api.Bytes(limit))
	}
	return admit(ctx, a.cfg.Mirror, file, w.Package)
}

// get is a getter that keeps the pauses between requests.
func (a *archive) get(ctx context.Context, path string) (io.ReadCloser, error) {
	for range tries {
		if a.pause > patience && time.Now().Before(a.next) {
			break
		}
		if !backoff.Sleep(ctx, time.Until(a.next)) {
			return nil, ctx.Err()
		}
		body, wait, err := a.cfg.Mirror.Stream(ctx, a.url+path)
		a.next = time.Now().Add(interval)
		switch {
		case err == nil:
			a.pause = 0
			return body, nil
		case api.CodeOf(err) == api.CodeNotFound:
			a.pause = 0
			return nil, ErrMissing
		case api.CodeOf(err) == api.CodeDenied: // by the node's own settings, so a pause would only delay their correction
			return nil, err
		}
		a.refusal = err
		a.pause = max(wait, firstPause, min(2*a.pause, lastPause))
		a.next = time.Now().Add(a.pause)
	}
	return nil, a.refusal
}
