package fetch

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/deltas/rebuild"
)

// Each version of zstd writes its own bytes, and the packages of one source are built with one version. If a node cannot
// tell whether this machine has that version, the machine tries a small delta. Its result counts for the whole source.

const (
	// largestTrial is the size in bytes of the largest delta that is downloaded to find that out.
	largestTrial = 256 << 10
	// maxFailedTrials is by how many its failures must outnumber its successes before a source gets no more trials. One
	// failure may be due to a single odd package.
	maxFailedTrials = 3
	// trialWait is how long a delta waits for the trial of another, which may be waiting for the link or for memory.
	trialWait = time.Minute
)

// zstdTrials has a zstdTrial for each package source. Its zero value is ready, and safe for concurrent use.
type zstdTrials struct {
	bySource sync.Map
}

// of returns the trial for the source of a package.
func (t *zstdTrials) of(c api.Content) *zstdTrial {
	trial, _ := t.bySource.LoadOrStore(packageSource(c), &zstdTrial{running: make(chan struct{}, 1)})
	return trial.(*zstdTrial) //nolint:forcetypeassert // nothing else is stored
}

// packageSource returns the address of a package's repository, or only its host if the repository has no pool as those of apt do.
func packageSource(c api.Content) string {
	if len(c.Origins) == 0 {
		return ""
	}
	u, err := url.Parse(c.Origins[0])
	if err != nil {
		return ""
	}
	if root, _, found := strings.Cut(u.Path, "/pool/"); found {
		return u.Host + root
	}
	return u.Host
}

// bytesAtStake returns what a trial with an offered delta would cost. A delta that was begun before a restart is paid for.
func (r *rebuilds) bytesAtStake(o *offered) int64 {
	if r.begun.has(o.req.Result) {
		return 0
	}
	return o.Delta.Size
}

// zstdTrial is what the agent has learned since its start about whether its zstd reproduces the packages of one source.
type zstdTrial struct {
	running chan struct{} // has an element during a trial

	mu                  sync.Mutex
	successes, failures int
}

// allows returns an error unless a delta of size bytes may be downloaded although no probe has vouched for it. Two
// versions of zstd can agree on some packages, so a large delta needs a source of which no rebuild has failed.
func (t *zstdTrial) allows(size int64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.failures >= t.successes+maxFailedTrials:
		return fmt.Errorf("%w: the zstd of this machine writes other bytes than that of the package's source", rebuild.ErrOtherBytes)
	case size > largestTrial && (t.successes == 0 || t.failures > 0):
		return rebuild.ErrUnproven
	}
	return nil
}

// begin lets the deltas of a source go one after the other until the source is proven, and then checks again that a
// delta of size bytes is allowed. Unless begin fails, the caller must call done.
func (t *zstdTrial) begin(ctx context.Context, size int64) (done func(), err error) {
	done = func() {}
	select {
	case t.running <- struct{}{}:
		done = sync.OnceFunc(func() { <-t.running })
	case <-time.After(trialWait):
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if t.isProven() {
		done()
	}
	if err := t.allows(size); err != nil {
		done()
		return nil, err
	}
	return done, nil
}

func (t *zstdTrial) isProven() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.successes > t.failures
}

// record notes the outcome of a rebuild with zstd. Errors that say nothing about the program's bytes are ignored.
func (t *zstdTrial) record(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case err == nil:
		t.successes++
	case isDeltaWrong(err):
		t.failures++
	}
}
