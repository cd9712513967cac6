package requests

import (
	"sync"
	"time"

	"github.com/anacrolix/torrent"

	"redflag/api"
	"redflag/p2p/infodict"
	"redflag/p2p/plan"
)

// Window divides the requests that may be outstanding among the peers of this region. Its methods run in callbacks
// of the BitTorrent library, with its lock held; the lock also guards the limits that they set. The zero value is
// ready.
type Window struct {
	mu      sync.Mutex // no other lock is taken while it is held
	peers   map[*torrent.PeerConn]struct{}
	resized time.Time
}

const (
	// Under a download rate limit, only as many blocks are requested as can arrive in aheadTime, because blocks that
	// are in flight when a machine crashes must be sent again.
	aheadTime = 50 * time.Millisecond
	minBudget = 8
	// MaxPerPeer is the maximum number of outstanding requests to one peer. A peer in another region always gets
	// that many, because its round trip is long and there are few such peers.
	MaxPerPeer = 128
)

// Budget returns how many blocks may be requested from all peers of the region together under a download rate limit.
func Budget(limit api.Rate) int {
	if limit == api.Unlimited {
		return plan.MaxRequests
	}
	ahead := limit.BytesPerSecond() * aheadTime.Seconds() / infodict.BlockSize
	return min(plan.MaxRequests, max(minBudget, int(ahead)))
}

// resizeInterval is how often the request limits are recomputed, so that they follow a changed rate limit.
const resizeInterval = 500 * time.Millisecond

// Add adds a connection, divides the budget of outstanding requests among all connections, and returns the new limit
// of each.
func (w *Window) Add(c *torrent.PeerConn, budget int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.peers == nil {
		w.peers = make(map[*torrent.PeerConn]struct{})
	}
	w.peers[c] = struct{}{}
	return w.resize(budget)
}

// Remove forgets a closed connection and divides budget among the others.
func (w *Window) Remove(c *torrent.PeerConn, budget int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, ok := w.peers[c]; ok {
		delete(w.peers, c)
		w.resize(budget)
	}
}

// ResizeIfDue divides the budget of outstanding requests among the connections again, at most once per
// resizeInterval.
func (w *Window) ResizeIfDue(now time.Time, budget int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.resized) >= resizeInterval {
		w.resized = now
		w.resize(budget)
	}
}

// resize divides budget among the connections, and returns the limit of each. The caller must hold mu.
func (w *Window) resize(budget int) int {
	limit := min(MaxPerPeer, plan.Requests(budget, len(w.peers)))
	for c := range w.peers {
		c.PeerMaxRequests = limit
	}
	return limit
}
