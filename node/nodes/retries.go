package nodes

import (
	"fmt"
	"sync"
	"time"
)

const (
	// The pause after a failed fetch doubles from firstFetchPause to lastFetchPause. While a rollout
	// runs, it is at most busyFetchPause.
	firstFetchPause = 5 * time.Second
	busyFetchPause  = 5 * time.Minute
	lastFetchPause  = time.Hour
)

// Circumstances returns a text that changes when another node comes, goes, restarts or moves, and with the
// settings. What the other nodes have answered before may then be out of date.
func (n *Nodes) Circumstances() string {
	return fmt.Sprint(n.processes(), n.replica.Settings().Version)
}

// Retries spaces out the attempts to fetch files that may be nowhere. The zero value is ready, and it is safe
// for concurrent use.
type Retries struct {
	mu     sync.Mutex
	failed map[string]failure // by file
	seen   string             // the circumstances of these failures
	most   time.Duration      // the longest pause under these circumstances
	scale  func(time.Duration) time.Duration
}

type failure struct {
	at    time.Time
	pause time.Duration
}

// Review forgets all failures if the circumstances have changed, or a first rollout has begun to run. Call it
// before each round of Due.
func (r *Retries) Review(n *Nodes) {
	r.mu.Lock()
	defer r.mu.Unlock()
	most := lastFetchPause
	if n.replica.State().NeedsOnlineAgents() {
		most = busyFetchPause
	}
	r.scale = n.replica.Pause
	r.review(n.Circumstances(), most)
}

func (r *Retries) review(circumstances string, most time.Duration) {
	if circumstances != r.seen || most < r.most {
		clear(r.failed)
	}
	r.seen, r.most = circumstances, most
}

// Due reports whether a file should be tried now.
func (r *Retries) Due(file string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	f, failed := r.failed[file]
	return !failed || time.Since(f.at) >= r.scale(min(f.pause, r.most))
}

// Failed records a failed attempt.
func (r *Retries) Failed(file string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failed == nil {
		r.failed = map[string]failure{}
	}
	r.failed[file] = failure{time.Now(), min(max(firstFetchPause, 2*r.failed[file].pause), lastFetchPause)}
}

// Forget starts the pauses of a file again, after an attempt has made progress.
func (r *Retries) Forget(file string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.failed, file)
}
