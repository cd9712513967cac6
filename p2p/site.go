package p2p

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"redflag/p2p/peers"
	"redflag/p2p/plan"
	"redflag/p2p/workaround"
)

// The machines of a site divide the pieces among themselves, so that each crosses the site's link
// once. The library requests whatever a peer announces. So conn hides what nodes and other sites
// announce, and shows the library the pieces that plan.Division releases.

const (
	// divisionInterval is the longest time between two rounds of releasing pieces.
	divisionInterval = 100 * time.Millisecond
	// readTimeout is how long a peer may be silent. The library uses the same timeout.
	readTimeout = 150 * time.Second
)

// entrance holds the connections of one payload, and decides which pieces this machine fetches for the site.
type entrance struct {
	division *plan.Division // nil on a node, which has no site

	// stranger is signalled when an agent connects that no tracker has listed: the agent may be a new
	// machine of this site.
	stranger chan struct{}
	// visited says that a peer has asked for the payload since the last announce.
	visited atomic.Bool

	mu    sync.Mutex // a leaf lock
	conns []*conn    // a peer has two while both sides connect at once
	asked bool       // stranger was signalled while no neighbours were known
}

// enter adds a connection whose handshake names the payload.
func (e *entrance) enter(c *conn) {
	stranger := c.swarm.stranger(c.peer)
	e.mu.Lock()
	e.conns = append(e.conns, c)
	if stranger && (!e.asked || c.share.siteOnly.Load()) {
		e.asked = true
		select {
		case e.stranger <- struct{}{}:
		default:
		}
	}
	e.mu.Unlock()
	if e.division != nil && c.peer.Near {
		e.division.Join(c.peer.ID)
	}
	if e.division != nil && c.distantNode() {
		e.division.Distant(c.distance)
	}
}

// exit removes a closed connection.
func (e *entrance) exit(c *conn) {
	e.mu.Lock()
	e.conns = slices.DeleteFunc(e.conns, func(o *conn) bool { return o == c })
	e.mu.Unlock()
	switch {
	case e.division == nil:
	case c.peer.Near:
		e.division.Leave(c.peer.ID)
	default:
		e.division.Remove(c)
	}
}

// to returns the connections to the peer that has the made-up address addr.
func (e *entrance) to(addr string) (list []*conn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.conns {
		if c.key == addr {
			list = append(list, c)
		}
	}
	return list
}

func (e *entrance) all() []*conn {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.conns)
}

// divide releases pieces of all payloads that are being fetched, until ctx ends.
func (s *Swarm) divide(ctx context.Context) {
	for range s.whileFetching(ctx, divisionInterval, s.arrived) {
		for _, sh := range s.all() {
			if !sh.payload.IsComplete() && sh.entrance.division.Active() {
				sh.release()
			}
		}
	}
}

// release shows the library the pieces that it may request now.
func (sh *share) release() {
	for _, r := range sh.entrance.division.Next() {
		if c, ok := r.From.(*conn); ok && c.entered.Load() != nil {
			c.releases.add(r.Piece)
		} else { // the connection was closed while the peer was announcing pieces
			sh.entrance.division.Remove(r.From)
		}
	}
	for _, c := range sh.entrance.all() {
		sh.tell(c)
		if c.releases.pending() {
			c.woken.Store(true)
			_ = c.SetReadDeadline(time.Now()) // wakes Read, which delivers the released pieces
		}
	}
}

// releases are pieces of a peer that the library may see from now on.
type releases struct {
	mu     sync.Mutex // a leaf lock
	pieces []int
	waits  bool // some pieces could not be shown yet
}

func (r *releases) add(piece int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pieces = append(r.pieces, piece)
}

func (r *releases) pending() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.waits || len(r.pieces) > 0
}

// show appends released pieces to b, which the library reads next.
func (r *releases) show(b []byte, in *workaround.Inbound, h workaround.Handler) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.waits && len(r.pieces) == 0 {
		return b
	}
	b, done := in.Announce(b, r.pieces, h)
	r.pieces, r.waits = nil, !done
	return b
}

// Have implements workaround.Handler.
func (c *conn) Have(piece uint32) bool {
	switch d := c.division(); {
	case d == nil:
	case c.peer.Near:
		d.NeighbourHas(c.peer.ID, int(piece))
	case c.exclusive():
	case d.Active() && (!c.peer.Node || c.siteNumber.Load() != 0): // a node of an old version offers each piece to one agent
		d.Add(c, int(piece))
		return false
	case c.peer.Node:
		d.Fetches(c, int(piece))
	}
	return true
}

// exclusive reports whether the peer is a node of another region, from which no neighbour fetches: the
// tracker shows such a node only to the region's WAN fetcher, which fetches all pieces.
func (c *conn) exclusive() bool {
	return c.peer.Node && !c.swarm.cfg.Self.Node && c.peer.Region != c.swarm.cfg.Self.Region
}

// HaveMany implements workaround.Handler.
func (c *conn) HaveMany(bitfield []byte) bool {
	d := c.division()
	if d == nil || !c.peer.Near && !d.Active() || c.exclusive() {
		return true
	}
	var pieces []int
	for i := range c.share.payload.Pieces {
		if bitfield == nil || i/8 < len(bitfield) && bitfield[i/8]>>(7-i%8)&1 == 1 {
			pieces = append(pieces, i)
		}
	}
	if c.peer.Near {
		d.NeighbourHas(c.peer.ID, pieces...)
		return true
	}
	d.Add(c, pieces...)
	return false
}

// division returns the division of the payload; nil on a node.
func (c *conn) division() *plan.Division {
	if c.share == nil {
		return nil
	}
	return c.share.entrance.division
}

// leaveEntrance removes a closed connection from the payload named in its handshake.
func (c *conn) leaveEntrance() {
	if sh := c.entered.Swap(nil); sh != nil {
		sh.entrance.exit(c)
	}
}

// far reports whether a peer is an agent of another site, according to a tracker.
func (s *Swarm) far(p peers.Peer) bool {
	near, known := s.registry.SameSite(p.ID)
	return !p.Node && !p.Near && known && !near
}

// stranger reports whether the peer is an agent whose site is unknown.
func (s *Swarm) stranger(p peers.Peer) bool {
	_, known := s.registry.SameSite(p.ID)
	return !p.Node && !p.Near && !known
}

// otherSitePenalty is how long an agent of another site is refused: until its next announce, whose
// answer no longer lists this machine.
const otherSitePenalty = 3 * time.Second

// stayInSite sets whether pieces are exchanged only with agents of the same site, as a tracker decided.
// asked is when the tracker was called. Its answer would have listed any neighbour that was connected
// by then.
func (sh *share) stayInSite(only bool, asked time.Time) {
	sh.siteOnly.Store(only)
	if !only {
		return
	}
	for _, c := range sh.entrance.all() {
		if sh.s.far(c.peer) || sh.s.stranger(c.peer) && c.since.Before(asked) {
			sh.s.registry.Refuse(c.peer.ID, otherSitePenalty)
			_ = c.Close()
		}
	}
}

// reconnectNear closes the connection to a neighbour that was mistaken for a peer of another site.
func (sh *share) reconnectNear(id string) {
	for _, c := range sh.entrance.to(sh.s.registry.Address(id).String()) {
		if !c.peer.Near {
			_ = c.Close()
		}
	}
}
