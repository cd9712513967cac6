package p2p

import (
	"encoding/binary"
	"errors"
	"sync"

	pp "github.com/anacrolix/torrent/peer_protocol"

	"redflag/p2p/infodict"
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

// messages holds buffers of the size of a piece message.
var messages = sync.Pool{New: func() any { return new([blockHeader + infodict.BlockSize]byte) }}

// Send implements uplink.Sender.
func (c *conn) Send(b uplink.Block) error {
	buf := messages.Get().(*[blockHeader + infodict.BlockSize]byte) //nolint:forcetypeassert // the pool holds only this type
	defer messages.Put(buf)
	m := buf[:blockHeader+b.Length]
	if !c.share.mayUploadTo(c.peer) || c.share.readBlock(m[blockHeader:], b.Piece, b.Offset) != nil {
		return c.Reject([]uplink.Block{b})
	}
	binary.BigEndian.PutUint32(m, uint32(len(m)-prefixSize))
	m[prefixSize] = byte(pp.Piece)
	binary.BigEndian.PutUint32(m[prefixSize+1:], uint32(b.Piece))
	binary.BigEndian.PutUint32(m[prefixSize+5:], uint32(b.Offset))
	if err := c.write(m); err != nil {
		return err
	}
	c.share.sent.Add(int64(b.Length))
	if c.peer.Near {
		c.share.sentNear.Add(int64(b.Length))
	}
	if o := c.offers.Load(); o != nil && o.all.Load() {
		c.share.sentShow.Add(int64(b.Length))
	}
	socket.WaitSent(c.wire.Conn, c.closed)
	return nil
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
