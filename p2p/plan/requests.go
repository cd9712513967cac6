package plan

import "time"

const (
	// A download with at least enoughPeers connections announces at the interval that the tracker asks for.
	enoughPeers = 10
	// searchInterval is the announce interval of a download with fewer peers.
	searchInterval = 2 * time.Second
	// Bounds of the tracker's interval.
	minInterval = time.Second
	maxInterval = 10 * time.Minute

	// minRequests is how many blocks are requested from each peer at least. Few
	// outstanding requests keep duplicates rare: with 16 peers, 4 requests to
	// each wasted 1 % and 8 wasted 2 %.
	minRequests = 4
)

// MaxRequests is how many blocks are requested from all peers of the region
// together, unless the download is very fast.
const MaxRequests = 64

// NextAnnounce returns the time until the next announce, without jitter. tracker
// is the interval in the tracker's answer; a download with few peers announces
// sooner.
func NextAnnounce(tracker time.Duration, missing bool, peers int) time.Duration {
	interval := min(max(tracker, minInterval), maxInterval)
	if missing && peers < enoughPeers {
		interval = min(interval, searchInterval)
	}
	return interval
}

// InSlice reports whether a piece is among those that an agent fetches first. The agent is number rank of size
// agents, and takes every size-th piece. Otherwise all agents would fetch the same pieces from the seed, and have
// nothing to exchange.
func InSlice(piece, rank, size int) bool { return size > 1 && piece%size == rank }

// Requests returns how many blocks may be requested from each of a number of
// peers, out of a common budget.
func Requests(budget, peers int) int { return max(minRequests, budget/max(1, peers)) }
