package mirror

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"redflag/api"
)

// Each download from a swarm has several pieces on their way. With many downloads on a thin link, a piece
// takes so long that neighbours give up on it and fetch it again. So large files wait for their turn.

const (
	// A file does not wait for one that is muchLarger times its size.
	muchLarger = 8
	// ratePerTurn is the speed that this machine needs for each download beside the first.
	ratePerTurn api.Rate = 512_000
	// queueInterval is how often a waiting file checks whether the speed has grown.
	queueInterval = 250 * time.Millisecond
)

// queue limits the downloads that run at the same time. The smallest file is next, so that the machines of a site
// work on the same files. It is safe for concurrent use.
type queue struct {
	speed func() api.Rate // 0 if unknown

	mu      sync.Mutex
	running []*waiter
	waiting []*waiter // by size
}

type waiter struct {
	size     int64
	admitted chan struct{}
}

// turn waits until a file may be downloaded. Unless it fails, the caller must call done.
func (q *queue) turn(ctx context.Context, size int64) (done func(), _ error) {
	w := q.enter(size)
	for {
		q.admit()
		select {
		case <-w.admitted:
			return func() { q.leave(w) }, nil
		case <-ctx.Done():
			q.leave(w)
			return nil, context.Cause(ctx)
		case <-time.After(queueInterval):
		}
	}
}

func (q *queue) enter(size int64) *waiter {
	q.mu.Lock()
	defer q.mu.Unlock()
	w := &waiter{size, make(chan struct{})}
	q.waiting = append(q.waiting, w)
	slices.SortStableFunc(q.waiting, func(a, b *waiter) int { return cmp.Compare(a.size, b.size) })
	return w
}

func (q *queue) leave(w *waiter) {
	q.mu.Lock()
	leaves := func(other *waiter) bool { return other == w }
	q.running, q.waiting = slices.DeleteFunc(q.running, leaves), slices.DeleteFunc(q.waiting, leaves)
	q.mu.Unlock()
	q.admit()
}

func (q *queue) admit() {
	turns := 1 + int(q.speed()/ratePerTurn)
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.waiting) > 0 && q.ahead(q.waiting[0]) < turns {
		close(q.waiting[0].admitted)
		q.running, q.waiting = append(q.running, q.waiting[0]), q.waiting[1:]
	}
}

// ahead counts the running downloads for which a file has to wait. The caller holds mu.
func (q *queue) ahead(w *waiter) (n int) {
	for _, other := range q.running {
		if other.size/muchLarger < w.size {
			n++
		}
	}
	return n
}
