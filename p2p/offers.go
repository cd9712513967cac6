package p2p

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anacrolix/torrent"
	"github.com/anacrolix/torrent/metainfo"
	pp "github.com/anacrolix/torrent/peer_protocol"

	"redflag/p2p/peers"
	"redflag/p2p/plan"
	"redflag/p2p/requests"
	"redflag/p2p/workaround"
)

// offerConn is a node's connection to an agent that gets offers of single pieces (BEP 16, super-seeding). The
// BitTorrent library cannot do that: it announces all pieces at once. offerConn replaces that announcement by "have
// none" and writes the offers of the plan between the library's messages.
type offerConn struct {
	c      *conn
	offers *plan.Offers

	all    atomic.Bool // all pieces were announced to the agent, so it gets no single offers
	hidden bool        // the library's "have all" was replaced by "have none"; guarded by conn.writeMu

	queueMu sync.Mutex // no other lock is taken while it is held
	queue   []int
	wake    chan struct{}
}

// newOfferConn registers an agent's connection with the super-seeding plan p, which offers pieces to agents one at a
// time. It starts a goroutine that sends the plan's offers to the agent until the connection is closed.
func newOfferConn(s *Swarm, c *conn, p *plan.Offers) *offerConn {
	o := &offerConn{c: c, offers: p, wake: make(chan struct{}, 1)}
	p.Join(c.peer.ID, o)
	p.SetRoundTrip(c.peer.ID, c.distance)
	s.work.Go(func() {
		defer p.Leave(c.peer.ID, o)
		o.run(s.ctx)
	})
	return o
}

// hidePieces returns b with the message "have all" replaced by "have none", so that the node can then offer its
// pieces one at a time. The first skip bytes of b belong to the handshake. The rest consists of whole messages,
// because the BitTorrent library never writes a part of one. The caller must hold conn.writeMu.
func (o *offerConn) hidePieces(b []byte, skip int) []byte {
	for at := skip; at+5 <= len(b); {
		length := int(binary.BigEndian.Uint32(b[at:]))
		if length == 1 && pp.MessageType(b[at+4]) == pp.HaveAll {
			b = append([]byte(nil), b...)
			b[at+4] = byte(pp.HaveNone)
			o.hidden = true
			o.notify()
			return b
		}
		at += 4 + length
	}
	return b
}

// Offer implements plan.Receiver.
func (o *offerConn) Offer(piece int) {
	o.queueMu.Lock()
	o.queue = append(o.queue, piece)
	o.queueMu.Unlock()
	o.notify()
}

// offerAll announces every piece to an agent, instead of one at a time. It is used for agents that divide the
// download with the other machines of their site.
func (o *offerConn) offerAll(pieces int) {
	if o.all.Swap(true) {
		return
	}
	o.offers.Leave(o.c.peer.ID, o)
	o.queueMu.Lock()
	for i := range pieces {
		o.queue = append(o.queue, i)
	}
	o.queueMu.Unlock()
	o.notify()
}

func (o *offerConn) notify() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

func (o *offerConn) run(ctx context.Context) {
	for {
		select {
		case <-o.wake:
			if !o.flush() {
				return
			}
		case <-o.c.closed:
			return
		case <-ctx.Done():
			return
		}
	}
}

// flush sends a have message for each piece that is queued to be offered to the agent. It sends nothing until the
// agent has been sent "have none". It returns false if the write fails.
func (o *offerConn) flush() bool {
	o.c.writeMu.Lock()
	defer o.c.writeMu.Unlock()
	if !o.hidden {
		return true
	}
	o.queueMu.Lock()
	queue := o.queue
	o.queue = nil
	o.queueMu.Unlock()
	b := make([]byte, 0, haveSize*len(queue))
	for _, piece := range queue {
		b = appendHave(b, piece)
	}
	if len(b) == 0 {
		return true
	}
	_, err := o.c.Conn.Write(b)
	return err == nil
}

// offersFor returns the super-seeding plan that decides which pieces a peer is offered, or nil if the peer may see
// all pieces. Only a node with the complete payload offers single pieces, and only to agents of its region.
func (s *Swarm) offersFor(peer peers.Peer, h metainfo.Hash) *plan.Offers {
	if !s.cfg.Self.Node || peer.Node || peer.Region != s.cfg.Self.Region {
		return nil
	}
	sh := s.share(h)
	if sh == nil || !sh.payload.IsComplete() {
		return nil
	}
	return sh.openOffers()
}

// openOffers returns the payload's super-seeding plan, which decides which single pieces a node offers to each agent.
// It creates the plan on first use.
func (sh *share) openOffers() *plan.Offers {
	sh.offersMu.Lock()
	defer sh.offersMu.Unlock()
	if sh.offers == nil {
		sh.offers = plan.NewOffers(sh.payload.Pieces, min(sh.payload.PieceLength, sh.payload.Length))
	}
	return sh.offers
}

// onMessage checks each message from a peer for violations of the protocol. On a node, it also reports the sender's
// pieces to the super-seeding plan, which decides which pieces the node offers to each agent.
func (s *Swarm) onMessage(c *torrent.PeerConn, m *pp.Message) {
	if m.Keepalive { // such a message has no type
		return
	}
	sh := s.share(c.Torrent().InfoHash())
	if sh == nil {
		return
	}
	if kind := m.Type; !sh.guard.Allow(c, m) {
		s.log.Debug("message refused", keyInfoHash, sh.hex, "peer", c.RemoteAddr.String(), "type", kind.String())
		return
	}
	if m.Type == pp.Reject {
		sh.rejected.Store(true)
	}
	if !sh.payload.IsComplete() {
		if from := sh.connOf(&c.Peer); from != nil && (from.isDistantNode() || c.PeerMaxRequests > requests.MaxPerPeer) {
			workaround.OpenWindow(c)
		}
	}
	if !s.cfg.Self.Node || !announcesPieces(m.Type) {
		return
	}
	peer, known := s.registry.Identity(c.RemoteAddr.String())
	if !known || peer.Node {
		return
	}
	sh.offersMu.Lock()
	p := sh.offers
	sh.offersMu.Unlock()
	if p != nil {
		reportPieces(p, peer.ID, m)
	}
}

// announcesPieces reports whether messages of a type announce pieces of their
// sender.
func announcesPieces(t pp.MessageType) bool {
	return t == pp.Have || t == pp.Bitfield || t == pp.HaveAll || t == pp.HaveNone
}

// reportPieces tells the super-seeding plan which pieces an agent has, according to a have or bitfield message.
func reportPieces(p *plan.Offers, id string, m *pp.Message) {
	switch m.Type {
	case pp.Have:
		p.Has(id, m.Index.Int())
	case pp.Bitfield:
		var pieces []int
		for i, has := range m.Bitfield {
			if has {
				pieces = append(pieces, i)
			}
		}
		p.Has(id, pieces...)
	case pp.HaveAll:
		p.HasAll(id)
	case pp.HaveNone:
		p.Has(id)
	default:
	}
}

// LimitCopies sets the maximum number of copies of a payload that this node uploads to the agents of its region; 0
// means no limit. The limit does not apply to agents that get no data from other peers. The default is
// plan.NodeCopies.
func (s *Swarm) LimitCopies(copies float64) { s.copies.Store(&copies) }

// tickOffers updates the super-seeding plans (which pieces this node offers to which agent) at regular intervals,
// until ctx ends.
func (s *Swarm) tickOffers(ctx context.Context) {
	for now := range s.whileActive(ctx, plan.Tick) {
		s.updateOffers(now)
	}
}

// updateOffers passes the time, the uploaded bytes and the limit of copies to the super-seeding plan of each payload.
// A plan decides which pieces this node offers to which agent. While one payload has pieces that were never offered,
// all other payloads get the lowest limit of copies. That leaves the uplink free for the first copy of the new
// payload.
func (s *Swarm) updateOffers(now time.Time) {
	plans := make(map[*share]*plan.Offers)
	spreading := make(map[*share]bool)
	for _, sh := range s.openShares() {
		sh.offersMu.Lock()
		p := sh.offers
		sh.offersMu.Unlock()
		if p == nil {
			continue
		}
		plans[sh] = p
		if p.Spreading() {
			spreading[sh] = true
		}
	}
	for sh, p := range plans {
		copies := *s.copies.Load()
		if len(spreading) > 1 || (len(spreading) == 1 && !spreading[sh]) {
			copies = plan.NodeCopies
		}
		p.Limit(copies)
		p.Tick(now, sh.sent.Load()-sh.sentShow.Load())
	}
}
