package fetch

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"redflag/agent/fetch/link"
	"redflag/api"
)

// Each download from a swarm has several pieces on their way. With many downloads on a thin link, a piece
// takes so long that neighbours give up on it and fetch it again. So large files wait for their turn.

const (
	// A file does not wait for one that is muchLarger times its size.
	muchLarger = 8
	// ratePerDownload is the speed that this machine needs for each download beside the first.
	ratePerDownload api.Rate = 512_000
	// After each overdueTime, a waiting file accepts one more download beside it: package managers have timeouts.
	overdueTime = 10 * time.Minute
	// queueInterval is how often a waiting file checks the speed and the time.
	queueInterval = 250 * time.Millisecond
	// siteInterval is how often it asks whether a neighbour has it by now.
	siteInterval = 5 * time.Second
)

// queue limits the downloads that run at the same time. The smallest file is next, so that the machines of a site
// work on the same files. It is safe for concurrent use.
type queue struct {
	speed func() api.Rate // 0 if unknown
	extra int             // downloads in addition to those that the speed allows

	mu      sync.Mutex
	running []*waiter
	waiting []*waiter
}

type waiter struct {
	size     int64
	priority func() link.Priority // changes with the commands
	rank     link.Priority        // its last result
	since    time.Time
	admitted chan struct{}
}

// wait blocks until it is a file's turn to be downloaded. If inSite reports that a neighbour has the file, wait returns at once,
// because that download does not use the site's link. Unless wait fails, the caller must call done.
func (q *queue) wait(ctx context.Context, size int64, priority func() link.Priority, inSite func() bool) (done func(), _ error) {
	w := &waiter{size: size, priority: priority, since: time.Now(), admitted: make(chan struct{})}
	q.mu.Lock()
	q.waiting = append(q.waiting, w)
	q.mu.Unlock()
	done = func() { q.leave(w) }
	for asked := (time.Time{}); ; {
		q.admit()
		select {
		case <-w.admitted:
			return done, nil
		default:
		}
		if time.Since(asked) >= siteInterval {
			asked = time.Now()
			if inSite() {
				done()
				return func() {}, nil
			}
		}
		select {
		case <-w.admitted:
		case <-ctx.Done():
			done()
			return nil, context.Cause(ctx)
		case <-time.After(queueInterval):
		}
	}
}

// leave removes a download from the queue, and lets waiting ones take its place.
func (q *queue) leave(w *waiter) {
	q.mu.Lock()
	leaves := func(other *waiter) bool { return other == w }
	q.running = slices.DeleteFunc(q.running, leaves)
	q.waiting = slices.DeleteFunc(q.waiting, leaves)
	q.mu.Unlock()
	q.admit()
}

// admit starts as many waiting downloads as the speed of the link allows: the highest priority first, and then the smallest
// file.
func (q *queue) admit() {
	turns := 1 + q.extra + int(q.speed()/ratePerDownload)
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, w := range slices.Concat(q.running, q.waiting) {
		w.rank = w.priority()
	}
	slices.SortStableFunc(q.waiting, func(a, b *waiter) int {
		return cmp.Or(cmp.Compare(b.rank, a.rank), cmp.Compare(a.size, b.size))
	})
	var still []*waiter
	for _, w := range q.waiting {
		if q.countBlocking(w) >= turns+int(time.Since(w.since)/overdueTime) {
			still = append(still, w)
			continue
		}
		close(w.admitted)
		q.running = append(q.running, w)
	}
	q.waiting = still
}

// countBlocking counts the running downloads that w has to wait for. A download counts if it has at least the priority of w, and is not
// much larger than w. The caller holds mu.
func (q *queue) countBlocking(w *waiter) (n int) {
	for _, other := range q.running {
		if other.rank >= w.rank && other.size/muchLarger < w.size {
			n++
		}
	}
	return n
}

// Requests to nodes are queued with these sizes, so that those which bring no file go first. Only a delta that a node has offered
// is ahead of them, because the machine can rebuild its file while the other requests are on their way.
const (
	deltaRequest int64 = 100 * (iota + 1)
	shortRequest
	longRequest
)

// offerRequest returns the size with which the request for a delta to the file c is queued. The largest files go first, so that
// the longest rebuild is not the last to begin.
func offerRequest(c api.Content) int64 {
	return shortRequest - int64(math.Log2(float64(max(c.Size, 1))))
}
