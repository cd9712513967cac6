package p2p

import (
	"slices"
	"time"

	"github.com/anacrolix/torrent"

	"redflag/internal/net/sockets"
	"redflag/p2p/requests"
	"redflag/p2p/workaround"
)

// The number of outstanding requests to a distant node adapts to the link, see requests.Streams. All other
// connections share a small fixed number, see requests.Window.

const (
	// longRoundTrip is the shortest round-trip time at which a peer counts as distant.
	longRoundTrip = 20 * time.Millisecond
	// More requests are sent to a distant node each time that 1/refillShare of the outstanding ones are answered.
	refillShare = 8
	// A peer also counts as distant if its TLS handshake takes slowHandshake. A proxy can hide the real round-trip
	// time from TCP, but not from TLS.
	slowHandshake = 400 * time.Millisecond
)

// measureDistance returns the round-trip time of a new connection if that time is long, and otherwise 0. handshake is
// how long the TLS handshake took.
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

// isDistantNode reports whether the peer is a node, and the round-trip time to it is long.
func (c *conn) isDistantNode() bool { return c.peer.Node && c.distance > 0 }

// connOf returns this package's connection for a peer of the BitTorrent library, or nil if the connection is closed.
func (sh *share) connOf(p *torrent.Peer) *conn {
	conns := sh.conns.byAddr(p.RemoteAddr.String())
	if i := slices.IndexFunc(conns, func(c *conn) bool { return c.spoke.Load() }); i >= 0 {
		return conns[i]
	}
	return nil
}

// refillRequests is called after a block has arrived from a node with a long round-trip time. It updates the limit of
// outstanding requests, and regularly sends more requests, so that the link stays busy. It runs in a callback of the
// BitTorrent library.
func (c *conn) refillRequests(pc *torrent.PeerConn) {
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
