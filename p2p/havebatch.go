package p2p

import (
	"encoding/binary"
	"time"

	pp "github.com/anacrolix/torrent/peer_protocol"
)

const (
	prefixSize = 4 // bytes of the length before each message
	haveSize   = 9 // bytes of a have message, with its length
	// maxHaveDelay is how long a have message to an agent is delayed, so that several are sent together. Every agent
	// announces every piece to all others, and a single message of nine bytes costs a hundred bytes with TLS and
	// TCP.
	maxHaveDelay = 100 * time.Millisecond
	// nodeHaveDelay is how long a have message is delayed if it goes to a distant node that has announced all its
	// pieces.
	nodeHaveDelay = 10 * time.Second
	// maxHeldHaves limits the have messages that wait, in bytes.
	maxHeldHaves = 64 * haveSize
)

// delayHaves buffers p if it consists only of have messages, and reports whether it did. The buffered messages are
// written together with the next message, or after a delay. Messages to a node that offers its pieces one at a time
// (super-seeding) are not buffered, because the node needs them to choose the next piece. The caller must hold
// writeMu.
func (c *conn) delayHaves(p []byte) bool {
	delay := maxHaveDelay
	if c.peer.Node {
		delay = nodeHaveDelay
	}
	urgent := c.peer.Node && !c.announcesAllPieces()
	if urgent || len(c.heldHaves)+len(p) > maxHeldHaves || !onlyHaves(p) {
		return false
	}
	if len(c.heldHaves) == 0 {
		time.AfterFunc(delay, c.writeHaves)
	}
	c.heldHaves = append(c.heldHaves, p...)
	return true
}

// announcesAllPieces reports whether the peer is a distant node that announces all its pieces at once, instead of offering
// them one at a time. A node switches to that mode when this machine tells the node that the machines of this site
// divide the download among themselves.
func (c *conn) announcesAllPieces() bool {
	sh := c.entered.Load()
	return c.isDistantNode() && c.telling.Load() && sh != nil && !sh.payload.IsComplete()
}

// writeHaves writes the have messages that delayHaves has buffered.
func (c *conn) writeHaves() {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	p := c.heldHaves
	c.heldHaves = nil
	if len(p) == 0 {
		return
	}
	if _, err := c.Conn.Write(p); err != nil {
		_ = c.Close() // close the connection here, because the library may not write again and would not notice the error
	}
}

func onlyHaves(p []byte) bool {
	for len(p) >= haveSize && isHave(p) {
		p = p[haveSize:]
	}
	return len(p) == 0
}

// isHave reports whether p begins with a have message. p must have at least five bytes.
func isHave(p []byte) bool {
	return binary.BigEndian.Uint32(p) == haveSize-prefixSize && pp.MessageType(p[prefixSize]) == pp.Have
}

// appendHave appends a have message.
func appendHave(b []byte, piece int) []byte {
	b = binary.BigEndian.AppendUint32(b, haveSize-prefixSize)
	b = append(b, byte(pp.Have))
	return binary.BigEndian.AppendUint32(b, uint32(piece))
}
