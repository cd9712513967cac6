package p2p

import (
	"context"
	"time"

	"github.com/anacrolix/torrent"

	"redflag/p2p/workaround"
)

const (
	// idleInterval is the time between checks for idle connections after a reject.
	idleInterval = 200 * time.Millisecond
	// idleTicks is the number of idleIntervals between checks when there was no reject.
	idleTicks = 5
	// maxWakes is how many times in a row the BitTorrent library is prompted to send requests on an idle connection.
	// After that the connection is closed, and the next announce opens it again.
	maxWakes = 5
)

// watchIdle restarts idle connections until ctx ends, so that downloads do not stall. A connection is idle if it has
// no outstanding requests, although its peer has a piece that this machine lacks and has not requested from any peer.
func (s *Swarm) watchIdle(ctx context.Context) {
	woken := make(map[*torrent.PeerConn]int) // consecutive wakes per connection
	tick := 0
	for range s.whileFetching(ctx, idleInterval, nil) {
		tick++
		regular := tick%idleTicks == 0
		idle := make(map[*torrent.PeerConn]int)
		for _, sh := range s.openShares() {
			if sh.payload.IsComplete() || (!sh.rejected.Swap(false) && !regular) {
				continue
			}
			for _, c := range sh.wakeIdle() {
				idle[c] = woken[c] + 1
				if regular && idle[c] > maxWakes {
					s.log.Warn("connection closed: it makes no requests", keyInfoHash, sh.hex, "peer", c.RemoteAddr.String())
					_ = c.Close()
				}
			}
		}
		if regular {
			woken = idle
		}
	}
}

// wakeIdle makes the BitTorrent library send requests on the idle connections of a download, and returns those
// connections. A connection is idle if it has no outstanding requests, although its peer has a piece that this
// machine lacks and has not requested from any peer.
func (sh *share) wakeIdle() (idle []*torrent.PeerConn) {
	t := sh.torrent.Load()
	// T is nil for a moment after the payload is registered.
	if t == nil || !workaround.HasInfo(t) || sh.payload.Err() != nil {
		return nil
	}
	var free []uint32 // missing pieces that are not requested
	for i := range sh.requested {
		if sh.requested[i].Load() == 0 && !sh.payload.Has(i) {
			free = append(free, uint32(i))
		}
	}
	if len(free) == 0 {
		return nil
	}
	for _, c := range t.PeerConns() {
		if !sh.guard.Unchoked(c) || !sh.stalls.Idle(c.RemoteAddr.String()) {
			continue
		}
		has := c.PeerPieces()
		for _, piece := range free {
			if has.Contains(piece) && workaround.Wake(t, int(piece)) {
				idle = append(idle, c)
				break
			}
		}
	}
	return idle
}
