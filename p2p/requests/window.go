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
	peers   map[*torrent.PeerConn]*pace
	resized time.Time
}

// pace is how fast a peer sends.
type pace struct {
	arrived int     // blocks since Window.resized
	rate    float64 // blocks per second before that
}

const (
	// Under a download rate limit, only as many blocks are requested as can arrive in aheadTime, because blocks that
	// are in flight when a machine crashes must be sent again.
	aheadTime = 50 * time.Millisecond
	minBudget = 8
	// MaxPerPeer is the number of outstanding requests to a peer in another region. It is high, because the round trip
	// is long and there are few such peers.
	MaxPerPeer = 128
	// The BitTorrent library sorts all wanted blocks for each batch of requests. So a download of at least fastRate
	// blocks per second (134 Mbit/s) has more than plan.MaxRequests outstanding: as many as arrive in batchTime.
	fastRate  = 1024
	batchTime = time.Second
	// maxBatch is about the most requests that the library sends to one peer, and maxBudget the limit for all peers.
	maxBatch  = 960
	maxBudget = 4 * maxBatch
)

// Budget returns how many blocks may be requested from all peers of the region together, at most, under a download rate
// limit.
func Budget(limit api.Rate) int {
	if limit == api.Unlimited {
		return maxBudget
	}
	ahead := limit.BytesPerSecond() * aheadTime.Seconds() / infodict.BlockSize
	return min(maxBudget, max(minBudget, int(ahead)))
}

// resizeInterval is how often the request limits are recomputed, so that they follow a changed rate limit.
const resizeInterval = 500 * time.Millisecond

// Add adds a connection, divides the budget of outstanding requests among all connections, and returns the new limit
// of each.
func (w *Window) Add(c *torrent.PeerConn, budget int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.peers == nil {
		w.peers = make(map[*torrent.PeerConn]*pace)
	}
	w.peers[c] = new(pace)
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

// BlockArrived counts a block from c, and divides the budget of outstanding requests among the connections again, at most
// once per resizeInterval.
func (w *Window) BlockArrived(c *torrent.PeerConn, now time.Time, budget int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if from := w.peers[c]; from != nil {
		from.arrived++
	}
	took := now.Sub(w.resized)
	if took < resizeInterval {
		return
	}
	for _, p := range w.peers {
		*p = pace{rate: float64(p.arrived) / took.Seconds()}
	}
	w.resized = now
	w.resize(budget)
}

// resize divides budget among the connections, and returns the least limit of each. In a fast download, each connection gets
// more according to its own rate. The caller must hold mu.
func (w *Window) resize(budget int) int {
	least := plan.Requests(min(budget, plan.MaxRequests), len(w.peers))
	total := 0.0
	for _, p := range w.peers {
		total += p.rate
	}
	seconds := 0.0 // how far ahead blocks are requested
	if total >= fastRate {
		seconds = min(batchTime.Seconds(), float64(budget)/total)
	}
	for c, p := range w.peers {
		c.PeerMaxRequests = min(maxBatch, max(least, int(p.rate*seconds)))
	}
	return least
}
