package p2p

import (
	"encoding/binary"
	"errors"
	"slices"
	"sync"

	pp "github.com/anacrolix/torrent/peer_protocol"

	"redflag/p2p/socket"
	"redflag/p2p/uplink"
	"redflag/p2p/workaround"
)

const (
	blockHeader = 13 // bytes of a piece message before the block, with its length
	rejectSize  = 17 // bytes of a reject message (BEP 6), with its length
)

var errBadRequest = errors.New("peer requests what is not a block of a verified piece")

var (
	_ workaround.Handler = (*conn)(nil)
	_ uplink.Sender      = (*conn)(nil)
)

// Busy implements workaround.Handler. It reports whether the peer still has many of this machine's requests to
// answer, in which case the peer's have messages should be delayed. It is always false for a node with a long
// round-trip time, because refillRequests keeps sending requests to such a node.
func (c *conn) Busy() bool { return c.share != nil && !c.isDistantNode() && c.share.stalls.Busy(c.key) }

// Request implements workaround.Handler.
func (c *conn) Request(r workaround.Request) error {
	b := uplink.Block{Piece: int(r.Piece), Offset: int(r.Offset), Length: int(r.Length)}
	if r.Cancelled {
		c.uploads.Cancel(b)
		return nil
	}
	if c.share == nil || !c.share.payload.HasBlock(b.Piece, b.Offset, b.Length) {
		return errBadRequest
	}
	return c.uploads.Request(b)
}

// Reject implements uplink.Sender.
func (c *conn) Reject(blocks []uplink.Block) error {
	out := make([]byte, 0, rejectSize*len(blocks))
	for _, b := range blocks {
		out = binary.BigEndian.AppendUint32(out, rejectSize-prefixSize)
		out = append(out, byte(pp.Reject))
		for _, n := range []int{b.Piece, b.Offset, b.Length} {
			out = binary.BigEndian.AppendUint32(out, uint32(n))
		}
	}
	return c.write(out)
}

// messages holds buffers for piece messages.
var messages = sync.Pool{New: func() any { return new([]byte) }}

// Send implements uplink.Sender.
func (c *conn) Send(blocks []uplink.Block) error {
	buf := messages.Get().(*[]byte) //nolint:forcetypeassert // the pool holds only this type
	defer messages.Put(buf)
	*buf = (*buf)[:0]
	var payload int64
	for _, b := range blocks {
		m, ok := c.appendBlock(*buf, b)
		if !ok {
			return c.Reject(blocks)
		}
		*buf = m
		payload += int64(b.Length)
	}
	if err := c.writeBlocks(*buf, len(blocks)); err != nil {
		return err
	}
	c.share.sent.Add(payload)
	if c.peer.Near {
		c.share.sentNear.Add(payload)
	}
	if o := c.offers.Load(); o != nil && o.all.Load() {
		c.share.sentShow.Add(payload)
	}
	socket.WaitSent(c.wire.Conn, c.closed)
	return nil
}

// appendBlock appends the piece message for a block to m. It reports false if the peer cannot have the block.
func (c *conn) appendBlock(m []byte, b uplink.Block) ([]byte, bool) {
	m = binary.BigEndian.AppendUint32(m, uint32(blockHeader-prefixSize+b.Length))
	m = append(m, byte(pp.Piece))
	m = binary.BigEndian.AppendUint32(m, uint32(b.Piece))
	m = binary.BigEndian.AppendUint32(m, uint32(b.Offset))
	start := len(m)
	m = slices.Grow(m, b.Length)[:start+b.Length]
	return m, c.share.mayUploadTo(c.peer) && c.share.readBlock(m[start:], b.Piece, b.Offset) == nil
}

// writeBlocks is write for a number of piece messages. A single one is not gathered, because a rate limit has to
// spread it over time.
func (c *conn) writeBlocks(m []byte, blocks int) error {
	if blocks == 1 {
		return c.write(m)
	}
	err := socket.Gather(c.wire.Conn, func() error { return c.write(m) })
	if err != nil {
		_ = c.Close()
	}
	return err
}

// write sends complete protocol messages of this package, without interleaving them with the BitTorrent library's
// messages.
func (c *conn) write(p []byte) error {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if _, err := c.Conn.Write(p); err != nil {
		_ = c.Close() // close the connection here, because the library may not write again and would not notice the error
		return err
	}
	return nil
}
