package p2p

import (
	"encoding/binary"

	"github.com/anacrolix/torrent"
	pp "github.com/anacrolix/torrent/peer_protocol"
)

// sendClaims tells a peer in the same site about changes to this machine's claims: the pieces that this machine
// fetches for the whole site. If the peer is a node, it gets a single empty message instead, which says that the
// machines of the site divide the download. sendClaims does not block.
func (sh *share) sendClaims(c *conn) {
	number := c.siteNumber.Load()
	if number == 0 || (!c.peer.Node && !c.peer.Near) {
		return
	}
	if alreadySending := c.telling.Swap(true); alreadySending {
		return
	}
	if c.peer.Node {
		sh.s.work.Go(func() { c.writeExtension(number, nil) })
		return
	}
	news := sh.conns.division.NextMessage(c.peer.ID)
	if len(news) == 0 {
		c.telling.Store(false)
		return
	}
	sh.s.work.Go(func() {
		c.writeExtension(number, news)
		c.telling.Store(false)
	})
}

// writeExtension writes an extension message (BEP 10), using the peer's number for the extension.
func (c *conn) writeExtension(number uint32, body []byte) {
	b := binary.BigEndian.AppendUint32(nil, uint32(2+len(body)))
	b = append(b, byte(pp.Extended), byte(number))
	_ = c.write(append(b, body...)) // write closes the connection if it fails
}

// onSiteExtension records the message number that a peer has chosen for workaround.ExtensionSite (BEP 10), or 0 if
// the peer does not support it. It runs in a callback of the BitTorrent library.
func (sh *share) onSiteExtension(from *torrent.PeerConn, number pp.ExtensionNumber) {
	for _, c := range sh.conns.byAddr(from.RemoteAddr.String()) {
		if !c.spoke.Load() { // skip a second connection to the same peer, which the library does not use yet
			continue
		}
		c.siteNumber.Store(uint32(number))
		if d := sh.conns.division; d != nil && c.peer.Near {
			d.HandshakeDone(c.peer.ID, number != 0)
			sh.s.wakeDivisionLoop()
		}
	}
}

// onSiteMessage handles a message of the protocol extension by which the machines of a site divide a download. On an
// agent, it records which pieces the sender will fetch for the site. On a node, it announces all pieces to the
// sender. It runs in a callback of the BitTorrent library.
func (sh *share) onSiteMessage(from *torrent.PeerConn, body []byte) {
	for _, c := range sh.conns.byAddr(from.RemoteAddr.String()) {
		if o := c.offers.Load(); o != nil {
			o.offerAll(sh.payload.Pieces)
		}
		if d := sh.conns.division; d != nil && d.HandleMessage(c.peer.ID, body) {
			sh.s.wakeDivisionLoop()
		}
	}
}

// wakeDivisionLoop wakes the goroutine that divides downloads within the site, so that the goroutine does not wait for its
// next interval.
func (s *Swarm) wakeDivisionLoop() {
	select {
	case s.arrived <- struct{}{}:
	default:
	}
}
