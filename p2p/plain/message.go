package plain

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
)

const (
	protocolName = "\x13BitTorrent protocol"
	// handshakeSize is the size of a handshake: the protocol's name, 8 reserved
	// bytes, the info hash and the peer id.
	handshakeSize = len(protocolName) + 8 + 20 + 20
	// maxMessage limits a message from a peer, in bytes. The longest useful one is a bitfield of 65536 pieces.
	maxMessage = 16 << 10
	// maxBlock limits a requested block, in bytes. Clients request 16 KiB.
	maxBlock = 128 << 10
)

// The types of message that a seed handles (BEP 3).
const (
	kindUnchoke  = 1
	kindBitfield = 5
	kindRequest  = 6
	kindPiece    = 7
	kindCancel   = 8
)

var errProtocol = errors.New("not the protocol of BEP 3")

// block is a part of a piece.
type block struct{ index, begin, length uint32 }

// readHandshake reads a handshake and returns its info hash in hex.
func readHandshake(r io.Reader) (infoHash string, err error) {
	var b [handshakeSize]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return "", err
	}
	if string(b[:len(protocolName)]) != protocolName {
		return "", errProtocol
	}
	at := len(protocolName) + 8
	return hex.EncodeToString(b[at : at+20]), nil
}

// readMessage returns the next request or cancel, and skips other messages.
// wanted is false for a cancel.
func readMessage(r *bufio.Reader) (b block, wanted bool, err error) {
	for {
		var size [4]byte
		if _, err := io.ReadFull(r, size[:]); err != nil {
			return b, false, err
		}
		n := binary.BigEndian.Uint32(size[:])
		if n == 0 {
			continue // keep-alive
		}
		if n > maxMessage {
			return b, false, fmt.Errorf("%w: a message of %d bytes", errProtocol, n)
		}
		kind, err := r.ReadByte()
		if err != nil {
			return b, false, err
		}
		if kind != kindRequest && kind != kindCancel {
			if _, err := r.Discard(int(n) - 1); err != nil {
				return b, false, err
			}
			continue
		}
		var body [12]byte
		if int(n) != 1+len(body) {
			return b, false, fmt.Errorf("%w: a request of %d bytes", errProtocol, n)
		}
		if _, err := io.ReadFull(r, body[:]); err != nil {
			return b, false, err
		}
		b = block{binary.BigEndian.Uint32(body[:]), binary.BigEndian.Uint32(body[4:]), binary.BigEndian.Uint32(body[8:])}
		return b, kind == kindRequest, nil
	}
}

// offset returns the offset of a block in a payload. It returns an error if the
// block is not a part of it.
func (b block) offset(length, pieceLength int64) (offset int64, err error) {
	offset = int64(b.index)*pieceLength + int64(b.begin)
	fits := int64(b.begin)+int64(b.length) <= pieceLength && offset+int64(b.length) <= length
	if b.length == 0 || b.length > maxBlock || !fits {
		return 0, fmt.Errorf("%w: block %+v is no part of the payload", errProtocol, b)
	}
	return offset, nil
}

// firstMessages returns the first messages of a seed: the handshake, a full bitfield and unchoke. The seed never
// chokes, because the rate limits and the gate limit it already.
func firstMessages(infoHash string, peerID [20]byte, pieces int64) ([]byte, error) {
	hash, err := hex.DecodeString(infoHash)
	if err != nil {
		return nil, err
	}
	b := append([]byte(protocolName), make([]byte, 8)...)
	b = append(b, hash...)
	b = append(b, peerID[:]...)
	field := make([]byte, (pieces+7)/8)
	for i := range pieces {
		field[i/8] |= 0x80 >> (i % 8)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(1+len(field)))
	b = append(append(b, kindBitfield), field...)
	b = binary.BigEndian.AppendUint32(b, 1)
	return append(b, kindUnchoke), nil
}
