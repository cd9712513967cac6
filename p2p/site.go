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

// The machines of a site (a local network) divide the pieces among themselves, so that each piece crosses the site's
// link once. The BitTorrent library would request any piece that a peer announces. So conn hides the announcements
// of nodes and other sites, and shows the library only the pieces that plan.Division assigns to this machine.

const (
	// divisionInterval is the longest time between two checks for pieces that this machine may request from outside
	// its site.
	divisionInterval = 100 * time.Millisecond
	// readTimeout is how long a peer may be silent. The BitTorrent library uses the same timeout.
	readTimeout = 150 * time.Second
)

// connSet holds the connections of one payload, and the division that decides which pieces this machine fetches for
// its site.
type connSet struct {
	division *plan.Division // nil on a node, which has no site

	// stranger is signalled when an agent connects that no tracker has listed: the agent may be a new
	// machine of this site.
	stranger chan struct{}
	// visited is true if a peer has connected for this payload since the last announce.
	visited atomic.Bool

	mu    sync.Mutex // no other lock is taken while it is held
	conns []*conn    // a peer has two while both sides connect at once
	asked bool       // the channel stranger has been signalled at least once
}

// add adds a connection to the payload's set, and registers the peer with the division, the plan by which the
// machines of a site split a download. If the peer is an agent whose site is unknown, add triggers an announce to ask
// the tracker.
func (e *connSet) add(c *conn) {
	stranger := c.swarm.hasUnknownSite(c.peer)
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
	if e.division != nil && c.isDistantNode() {
		e.division.SetRoundTrip(c.distance)
	}
}

// remove removes a closed connection.
func (e *connSet) remove(c *conn) {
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

// byAddr returns the connections to the peer that has the synthetic address addr.
func (e *connSet) byAddr(addr string) (list []*conn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.conns {
		if c.key == addr {
			list = append(list, c)
		}
	}
	return list
}

func (e *connSet) all() []*conn {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.conns)
}

// runDivisions regularly lets each unfinished download request more pieces from outside the site, until ctx ends. The
// machines of a site divide these pieces among themselves, so that each piece crosses the site's link only once.
func (s *Swarm) runDivisions(ctx context.Context) {
	for range s.whileFetching(ctx, divisionInterval, s.arrived) {
		for _, sh := range s.openShares() {
			if !sh.payload.IsComplete() && sh.conns.division.Active() {
				sh.revealClaimedPieces()
			}
		}
	}
}

// revealClaimedPieces shows the BitTorrent library the pieces that this machine may now request from outside its site. It
// also tells the other machines of the site which pieces this machine has claimed, so that they do not fetch the same
// pieces.
func (sh *share) revealClaimedPieces() {
	for _, r := range sh.conns.division.Next() {
		if c, ok := r.From.(*conn); ok && c.entered.Load() != nil {
			c.releases.add(r.Piece)
		} else { // the connection was closed while the peer was announcing pieces
			sh.conns.division.Remove(r.From)
		}
	}
	for _, c := range sh.conns.all() {
		sh.sendClaims(c)
		if c.releases.pending() {
			c.woken.Store(true)
			_ = c.SetReadDeadline(time.Now()) // wakes Read, which delivers the released pieces
		}
	}
}

// releases holds the pieces of a peer that were hidden from the BitTorrent library, and that it may now request.
type releases struct {
	mu     sync.Mutex // no other lock is taken while it is held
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

// appendHaves appends a have message to b for each piece that was hidden from the BitTorrent library and may now be
// requested. The library then reads b as if the peer had sent these messages.
func (r *releases) appendHaves(b []byte, in *workaround.Inbound, h workaround.Handler) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.waits && len(r.pieces) == 0 {
		return b
	}
	b, done := in.Announce(b, r.pieces, h)
	r.pieces = nil
	r.waits = !done
	return b
}

// Have implements workaround.Handler. It records that the peer has a piece, and reports whether the BitTorrent
// library may see the peer's have message. While the machines of a site divide a download, pieces from outside the
// site are hidden.
func (c *conn) Have(piece uint32) bool {
	switch d := c.division(); {
	case d == nil:
	case c.peer.Near:
		d.NeighbourHas(c.peer.ID, int(piece))
	case c.isForeignNode():
	// The pieces of a node that has not named the site extension are never hidden, because it offers each piece to
	// only one agent.
	case d.Active() && (!c.peer.Node || c.siteNumber.Load() != 0):
		d.Add(c, int(piece))
		return false
	case c.peer.Node:
		d.MarkFetching(c, int(piece))
	}
	return true
}

// isForeignNode reports whether this machine is an agent and the peer is a node of another region. The tracker lists
// such a node for only one agent, which must therefore fetch all pieces itself.
func (c *conn) isForeignNode() bool {
	return c.peer.Node && !c.swarm.cfg.Self.Node && c.peer.Region != c.swarm.cfg.Self.Region
}

// HaveMany implements workaround.Handler. It records that the peer has the pieces in bitfield, or all pieces if
// bitfield is nil. It reports whether the BitTorrent library may see the peer's message.
func (c *conn) HaveMany(bitfield []byte) bool {
	d := c.division()
	if d == nil || c.isForeignNode() {
		return true
	}
	if !c.peer.Near && !d.Active() {
		return true
	}
	var pieces []int
	for i := range c.share.payload.Pieces {
		if bitfield == nil || (i/8 < len(bitfield) && bitfield[i/8]>>(7-i%8)&1 == 1) {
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

// division returns the plan by which the machines of this site divide the connection's payload. It returns nil on a
// node, and while the connection has no payload.
func (c *conn) division() *plan.Division {
	if c.share == nil {
		return nil
	}
	return c.share.conns.division
}

// detachFromPayload removes a closed connection from the connection set of its payload.
func (c *conn) detachFromPayload() {
	if sh := c.entered.Swap(nil); sh != nil {
		sh.conns.remove(c)
	}
}

// isInOtherSite reports whether a tracker has listed the peer as an agent of another site.
func (s *Swarm) isInOtherSite(p peers.Peer) bool {
	near, known := s.registry.SameSite(p.ID)
	return !p.Node && !p.Near && known && !near
}

// hasUnknownSite reports whether the peer is an agent whose site is unknown.
func (s *Swarm) hasUnknownSite(p peers.Peer) bool {
	_, known := s.registry.SameSite(p.ID)
	return !p.Node && !p.Near && !known
}

// otherSitePenalty is how long an agent of another site is refused. By then it has announced again, and the tracker
// no longer lists this machine for it.
const otherSitePenalty = 3 * time.Second

// setSiteOnly records whether the tracker restricts this download to agents of the same site, and if so disconnects
// all other agents. asked is when the announce was sent. An agent that was already connected then, and that the
// tracker has not listed, must be in another site.
func (sh *share) setSiteOnly(only bool, asked time.Time) {
	sh.siteOnly.Store(only)
	if !only {
		return
	}
	for _, c := range sh.conns.all() {
		if sh.s.isInOtherSite(c.peer) || (sh.s.hasUnknownSite(c.peer) && c.since.Before(asked)) {
			sh.s.registry.Refuse(c.peer.ID, otherSitePenalty)
			_ = c.Close()
		}
	}
}

// closeMisclassifiedConns is called when the tracker lists the peer id in this machine's site. It closes the connections that
// still treat the peer as a machine of another site. The next connection then treats the peer as local.
func (sh *share) closeMisclassifiedConns(id string) {
	for _, c := range sh.conns.byAddr(sh.s.registry.Address(id).String()) {
		if !c.peer.Near {
			_ = c.Close()
		}
	}
}
