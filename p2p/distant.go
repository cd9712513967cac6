package p2p

import (
	"slices"
	"time"

	"github.com/anacrolix/torrent"

	"redflag/internal/sockets"
	"redflag/p2p/requests"
	"redflag/p2p/workaround"
)

// The requests to a distant node follow the link, see requests.Streams. Other connections share a small budget, see
// requests.Window.

const (
	// longRoundTrip is the round trip from which a peer is distant.
	longRoundTrip = 20 * time.Millisecond
	// refillShare is the part of the requests to a distant node that is replaced at once.
	refillShare = 8
	// A handshake that takes slowHandshake has crossed a long link, even if a proxy acknowledges at once.
	slowHandshake = 400 * time.Millisecond
)

// measureDistance returns the round trip of a new connection if it is long, and otherwise 0.
func (c *conn) measureDistance(handshake time.Duration) time.Duration {
	timing, told := sockets.TimingOf(c.wire.Conn)
	switch {
	case timing.Least >= longRoundTrip:
		return timing.Least
	case handshake >= slowHandshake, !told && handshake >= longRoundTrip:
		return handshake
	}
	return 0
}

// distantNode reports whether the peer is a node behind a long link.
func (c *conn) distantNode() bool { return c.peer.Node && c.distance > 0 }

// connOf returns the connection beneath one of the library, or nil if it is closed.
func (sh *share) connOf(p *torrent.Peer) *conn {
	conns := sh.entrance.to(p.RemoteAddr.String())
	if i := slices.IndexFunc(conns, func(c *conn) bool { return c.spoke.Load() }); i >= 0 {
		return conns[i]
	}
	return nil
}

// keepAhead requests more from a distant node after a block has arrived. It runs in a callback of the library.
func (c *conn) keepAhead(pc *torrent.PeerConn) {
	stream := requests.Stream{Node: c.peer.ID, Opened: c.since, RoundTrip: c.distance}
	pc.PeerMaxRequests = c.swarm.streams.Arrived(stream, time.Now())
	if c.peer.Region != c.swarm.cfg.Self.Region {
		pc.PeerMaxRequests = max(pc.PeerMaxRequests, requests.MaxPerPeer)
	}
	c.answered++
	if c.answered >= pc.PeerMaxRequests/refillShare {
		c.answered = 0
		workaround.Refill(pc)
	}
}
