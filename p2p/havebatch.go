package p2p

import (
	"encoding/binary"
	"time"

	pp "github.com/anacrolix/torrent/peer_protocol"
)

const (
	prefixSize = 4 // bytes of the length before each message
	haveSize   = 9 // bytes of a have message, with its length
	// maxHaveDelay is how long a have message to an agent may wait for others.
	// Every agent announces every piece to every other, and alone in a TLS record
	// and a packet the nine bytes become a hundred on the wire.
	maxHaveDelay = 100 * time.Millisecond
	// nodeHaveDelay is the same for a distant node that shows all its pieces.
	nodeHaveDelay = 10 * time.Second
	// maxHeldHaves bounds the have messages that wait, in bytes.
	maxHeldHaves = 64 * haveSize
)

// holdHaves takes p if it consists of have messages only. They are written with
// the next message, or after maxHaveDelay. A node that offers single pieces gets them at once,
// because its offers follow from them. It needs writeMu.
func (c *conn) holdHaves(p []byte) bool {
	delay := maxHaveDelay
	if c.peer.Node {
		delay = nodeHaveDelay
	}
	if c.peer.Node && !c.needsNoOffers() || len(c.heldHaves)+len(p) > maxHeldHaves || !onlyHaves(p) {
		return false
	}
	if len(c.heldHaves) == 0 {
		time.AfterFunc(delay, c.writeHaves)
	}
	c.heldHaves = append(c.heldHaves, p...)
	return true
}

// needsNoOffers reports whether a download has told a distant node that it divides the pieces with its neighbours.
func (c *conn) needsNoOffers() bool {
	sh := c.entered.Load()
	return c.distantNode() && c.telling.Load() && sh != nil && !sh.payload.IsComplete()
}

// writeHaves writes the have messages that still wait.
func (c *conn) writeHaves() {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	p := c.heldHaves
	c.heldHaves = nil
	if len(p) == 0 {
		return
	}
	if _, err := c.Conn.Write(p); err != nil {
		_ = c.Close() // the library has nothing to write that would fail
	}
}

func onlyHaves(p []byte) bool {
	for len(p) >= haveSize && isHave(p) {
		p = p[haveSize:]
	}
	return len(p) == 0
}

// isHave reports whether p begins with a have message. It needs the first five
// bytes.
func isHave(p []byte) bool {
	return binary.BigEndian.Uint32(p) == haveSize-prefixSize && pp.MessageType(p[prefixSize]) == pp.Have
}

// appendHave appends a have message.
func appendHave(b []byte, piece int) []byte {
	b = binary.BigEndian.AppendUint32(b, haveSize-prefixSize)
	b = append(b, byte(pp.Have))
	return binary.BigEndian.AppendUint32(b, uint32(piece))
}
