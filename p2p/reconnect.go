package p2p

import (
	"slices"
	"sync"
	"time"

	"github.com/anacrolix/torrent"

	"redflag/internal/base/backoff"
)

const (
	// A download that has lost its node dials it again after minRedial plus 1/redialShare of the time since the
	// loss, but at least every maxRedial.
	minRedial, maxRedial = 2 * time.Second, time.Minute
	redialShare          = 50
	// After closing an old connection, closeOldConn checks every replaceInterval, for up to replaceTimeout, whether
	// the BitTorrent library has removed it.
	replaceTimeout, replaceInterval = time.Second, 5 * time.Millisecond
)

// redial remembers the nodes from the tracker's last answer, so that a download can dial them again while the
// tracker is unreachable. The download then continues as soon as the link is back. redial is safe for concurrent
// use.
type redial struct {
	mu    sync.Mutex // no other lock is taken while it is held
	nodes []torrent.PeerInfo
	seen  time.Time // when a node was last listed or connected
	tried time.Time
}

// setNodes records the nodes in a tracker's answer.
func (r *redial) setNodes(nodes []torrent.PeerInfo, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nodes = nodes
	r.seen = now
	r.tried = now
}

// nodesToDial returns the nodes that a download should dial again now. It returns nil if a node is connected, or if
// the next attempt is not due yet.
func (r *redial) nodesToDial(connected bool, now time.Time) []torrent.PeerInfo {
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

// reconnect dials the nodes again if a download has no connection to any node, and the next attempt is due.
func (sh *share) reconnect(now time.Time) {
	connected := slices.ContainsFunc(sh.conns.all(), func(c *conn) bool { return c.peer.Node })
	if nodes := sh.redial.nodesToDial(connected, now); len(nodes) > 0 {
		sh.torrent.Load().AddPeers(nodes)
	}
}

// closeOldConn closes earlier incoming connections from the same peer as c, and waits until the BitTorrent library
// has removed them. Otherwise the library would reject c as a duplicate. A peer that dials again has abandoned its
// old connections, for example because its router got a new address.
func (sh *share) closeOldConn(c *conn) {
	t := sh.torrent.Load()
	for _, old := range sh.conns.byAddr(c.key) {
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
