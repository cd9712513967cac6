package p2p

import (
	"slices"
	"sync"
	"time"

	"github.com/anacrolix/torrent"

	"redflag/internal/backoff"
)

const (
	// A download that has lost its node dials it again after a redialShare of the time without it, within these bounds.
	minRedial, maxRedial = 2 * time.Second, time.Minute
	redialShare          = 50
	// The library gets replaceTimeout to forget a replaced connection, and is asked every replaceInterval.
	replaceTimeout, replaceInterval = time.Second, 5 * time.Millisecond
)

// redial holds the nodes that a download dials while its announces get no answer. So it continues as soon as a lost
// link is back. It is safe for concurrent use.
type redial struct {
	mu    sync.Mutex // a leaf lock
	nodes []torrent.PeerInfo
	seen  time.Time // when a node was last listed or connected
	tried time.Time
}

// listed records the nodes in a tracker's answer.
func (r *redial) listed(nodes []torrent.PeerInfo, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nodes = nodes
	r.seen, r.tried = now, now
}

// due returns the nodes to dial now.
func (r *redial) due(connected bool, now time.Time) []torrent.PeerInfo {
	r.mu.Lock()
	defer r.mu.Unlock()
	if connected {
		r.seen = now
		return nil
	}
	if now.Sub(r.tried) < min(minRedial+now.Sub(r.seen)/redialShare, maxRedial) {
		return nil
	}
	r.tried = now
	return r.nodes
}

// reconnect dials the nodes of a download that is connected to none.
func (sh *share) reconnect(now time.Time) {
	connected := slices.ContainsFunc(sh.entrance.all(), func(c *conn) bool { return c.peer.Node })
	if nodes := sh.redial.due(connected, now); len(nodes) > 0 {
		sh.torrent.Load().AddPeers(nodes)
	}
}

// replace closes the connection that a peer has opened for the payload before c. The peer has given it up, for example
// because its router has a new address, and the library would refuse the new one in its favour.
func (sh *share) replace(c *conn) {
	t := sh.torrent.Load()
	for _, old := range sh.entrance.to(c.key) {
		if t == nil || c.dialled || old.dialled {
			continue
		}
		_ = old.Close()
		same := func(pc *torrent.PeerConn) bool { return pc.RemoteAddr.String() == c.key }
		for began := time.Now(); slices.ContainsFunc(t.PeerConns(), same); {
			if time.Since(began) > replaceTimeout || !backoff.Sleep(sh.s.ctx, replaceInterval) {
				return
			}
		}
	}
}
