package workaround

import (
	"bytes"
	"encoding/binary"
	"errors"

	pp "github.com/anacrolix/torrent/peer_protocol"
)

const (
	prefixSize = 4 // bytes of the length before each message
	haveSize   = 9 // bytes of a have message, with its length
	// requestSize is the size of a request or cancel message in bytes, with its length prefix.
	requestSize = 17
	// maxHeld limits the have messages that Inbound holds back, in bytes.
	maxHeld = 1 << 12
	// maxBitfield is the maximum size of a bitfield message in bytes, including the type byte.
	maxBitfield = 1<<13 + 1
)

// haveHeader begins every have message: its length without the prefix, and its type.
var haveHeader = []byte{0, 0, 0, haveSize - prefixSize, byte(pp.Have)}

var errRequestLength = errors.New("request does not have its fixed length")

// Request is a peer's request for a block, or its cancellation (BEP 3). Offset and
// Length are in bytes. The peer may have sent any numbers.
type Request struct {
	Cancelled             bool
	Piece, Offset, Length uint32
}

// Handler receives the requests and piece announcements of a peer from Inbound, and decides which announcements the
// BitTorrent library sees.
type Handler interface {
	// Busy reports whether have messages have to wait.
	Busy() bool
	// Request handles a peer's request for a block. An error ends the connection.
	Request(r Request) error
	// Have records a piece that the peer announces, and reports whether the BitTorrent library may see the
	// announcement.
	Have(piece uint32) bool
	// HaveMany is like Have for all pieces of the peer, given as a bitfield (BEP 3); nil means that
	// the peer has every piece.
	HaveMany(bitfield []byte) bool
}

// Inbound filters the bytes that a peer sends after its handshake, before the BitTorrent library reads them. It
// works around two defects:
//
// The BitTorrent library recomputes its requests to a peer at every have message, and then keeps at most twice as
// many outstanding as it has just added. So one have message can shrink the request window to a single block, which
// is slow with a distant peer. Inbound therefore delays have messages while the peer is busy with requests.
//
// The BitTorrent library serves each peer's requests without regard to other peers, even if the peer reads nothing.
// Inbound therefore removes all requests from the stream, and passes them to the Handler.
//
// The Handler also decides which of the peer's pieces the BitTorrent library sees, and when: Announce reveals hidden
// pieces later.
//
// The zero value is ready. Inbound is not safe for concurrent use.
type Inbound struct {
	left  int64  // bytes of the present message that are still to come
	head  []byte // the beginning of a message, until it can be handled
	haves []byte // the have messages that are held back
}

// Filter parses p, the next bytes from the peer, and appends to out the messages that the BitTorrent library may
// see. Have messages are delayed, in their order, while the peer is busy.
func (in *Inbound) Filter(out, p []byte, h Handler) ([]byte, error) {
	for len(p) > 0 {
		if in.left > 0 {
			n := min(in.left, int64(len(p)))
			out = append(out, p[:n]...)
			p = p[n:]
			in.left = in.left - n
			continue
		}
		n := min(in.bytesNeeded(), len(p))
		in.head = append(in.head, p[:n]...)
		p = p[n:]
		if in.bytesNeeded() > 0 {
			continue
		}
		if length := int64(binary.BigEndian.Uint32(in.head)); length > 0 {
			done, err := in.handle(length, h)
			if err != nil {
				return out, err
			}
			if done {
				in.head = in.head[:0]
			}
		}
		if len(in.haves) > 0 && (len(in.haves) >= maxHeld || !h.Busy()) {
			out = append(out, in.haves...)
			in.haves = in.haves[:0]
		}
		if len(in.head) > 0 {
			in.left = prefixSize + int64(binary.BigEndian.Uint32(in.head)) - int64(len(in.head))
			out = append(out, in.head...)
		}
		in.head = in.head[:0]
	}
	return out, nil
}

// handle processes the message that begins with in.head. done is true if the message is withheld from the BitTorrent
// library, for now or for good.
func (in *Inbound) handle(length int64, h Handler) (done bool, err error) {
	body := in.head[prefixSize+1:]
	switch kind := pp.MessageType(in.head[prefixSize]); kind {
	case pp.Have:
		if len(body) == haveSize-prefixSize-1 && h.Have(binary.BigEndian.Uint32(body)) {
			in.haves = append(in.haves, in.head...)
		}
		return len(body) > 0, nil
	case pp.Bitfield, pp.HaveAll:
		if kind == pp.HaveAll {
			body = nil
		} else if length > maxBitfield {
			return false, nil
		}
		if !h.HaveMany(body) {
			in.head = append(in.head[:0], 0, 0, 0, 1, byte(pp.HaveNone))
		}
	case pp.Request, pp.Cancel:
		if length != requestSize-prefixSize {
			return false, errRequestLength
		}
		return true, h.Request(Request{
			Cancelled: kind == pp.Cancel,
			Piece:     binary.BigEndian.Uint32(body), Offset: binary.BigEndian.Uint32(body[4:]), Length: binary.BigEndian.Uint32(body[8:]),
		})
	default:
	}
	return false, nil
}

// Announce appends have messages to out, so that the BitTorrent library can request pieces that the peer announced
// earlier. The messages are queued until the current message ends, and while the peer is busy. If pieces is empty,
// Announce appends only the queued messages. It reports whether the queue is empty.
func (in *Inbound) Announce(out []byte, pieces []int, h Handler) (_ []byte, done bool) {
	for _, i := range pieces {
		in.haves = append(in.haves, haveHeader...)
		in.haves = binary.BigEndian.AppendUint32(in.haves, uint32(i))
	}
	if in.left == 0 && len(in.head) == 0 && !h.Busy() {
		out = append(out, in.haves...)
		in.haves = in.haves[:0]
	}
	return out, len(in.haves) == 0
}

// bytesNeeded returns how many more bytes must arrive before the current message can be handled. Its length and type are
// always needed, and the whole body of a have, request, cancel or bitfield message.
func (in *Inbound) bytesNeeded() int {
	have := len(in.head)
	switch {
	case have < prefixSize:
		return prefixSize - have
	case binary.BigEndian.Uint32(in.head) == 0:
		return 0
	case have == prefixSize:
		return 1
	case bytes.HasPrefix(in.head, haveHeader):
		return haveSize - have
	}
	switch kind := pp.MessageType(in.head[prefixSize]); {
	case kind == pp.Request || kind == pp.Cancel:
		return requestSize - have
	case kind == pp.Bitfield && binary.BigEndian.Uint32(in.head) <= maxBitfield:
		return prefixSize + int(binary.BigEndian.Uint32(in.head)) - have
	}
	return 0
}
