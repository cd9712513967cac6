package infodict

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // BEP 3 requires SHA-1; the whole payload is also checked by SHA-256
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/anacrolix/torrent/metainfo"
)

const (
	// MinPieceLength is the shortest piece of a payload, in bytes.
	MinPieceLength = 128 << 10
	maxPieceLength = 16 << 20
	// targetPieces is the preferred maximum number of pieces. A payload that would have more gets longer pieces.
	targetPieces = 1024
	maxPieces    = 1 << 16
	// HashSize is the length of a piece's SHA-1 hash (BEP 3), in bytes.
	HashSize = 20
	// BlockSize is the length of a request, in bytes. Only the last block of a
	// payload is shorter.
	BlockSize = 16 << 10
	// Name is the name in every info dictionary. It is constant, so that the same
	// bytes have the same info hash wherever the torrent is made.
	Name = "payload"
	// MaxSize limits an info dictionary, in bytes.
	MaxSize = maxPieces*HashSize + 512
)

// Layout is the content of an info dictionary.
type Layout struct {
	Length      int64
	PieceLength int64
	Hashes      []byte // of the pieces, one after the other
}

// PieceLengthFor returns the length of the pieces of a payload, in bytes: a power
// of two from 128 KiB to 16 MiB, and the smallest that gives at most 1024 pieces,
// if one does.
func PieceLengthFor(length int64) int64 {
	size := int64(MinPieceLength)
	for size < maxPieceLength && length > targetPieces*size {
		size *= 2
	}
	return size
}

// CountPieces returns the number of pieces of a payload.
func CountPieces(length, pieceLength int64) int {
	return int((length + pieceLength - 1) / pieceLength)
}

// Check returns an error if the length of a payload or of its pieces is outside the supported range.
func Check(length, pieceLength int64) error {
	switch {
	case length <= 0:
		return fmt.Errorf("%w: length %d", ErrInvalid, length)
	case pieceLength < MinPieceLength, pieceLength > maxPieceLength, pieceLength&(pieceLength-1) != 0:
		return fmt.Errorf("%w: piece length %d", ErrInvalid, pieceLength)
	case length > maxPieces*pieceLength:
		return fmt.Errorf("%w: length %d with pieces of %d", ErrInvalid, length, pieceLength)
	}
	return nil
}

// Encode returns the info dictionary (BEP 3, BEP 27). A layout has exactly one
// encoding.
func (l Layout) Encode() []byte { return l.EncodeNamed(Name) }

// EncodeNamed returns an info dictionary that suggests a file name to standard
// BitTorrent clients. Its hash differs from that of Encode. Parse refuses it.
func (l Layout) EncodeNamed(name string) []byte {
	b := l.encodeHeader(name)
	b = append(b, l.Hashes...)
	return append(b, infoTail...)
}

const infoTail = "7:privatei1ee"

func (l Layout) encodeHeader(name string) []byte {
	return fmt.Appendf(nil, "d6:lengthi%de4:name%d:%s12:piece lengthi%de6:pieces%d:",
		l.Length, len(name), name, l.PieceLength, CountPieces(l.Length, l.PieceLength)*HashSize)
}

// Size returns the size of an info dictionary from its dimensions alone, in
// bytes.
func Size(length, pieceLength int64) int {
	l := Layout{Length: length, PieceLength: pieceLength}
	return len(l.encodeHeader(Name)) + CountPieces(length, pieceLength)*HashSize + len(infoTail)
}

// Parse reads an info dictionary. It accepts the encoding of Encode only, so that
// the hash of the dictionary covers exactly what the layout contains.
func Parse(b []byte) (Layout, error) {
	if len(b) > MaxSize {
		return Layout{}, fmt.Errorf("%w: info dictionary of %d bytes", ErrInvalid, len(b))
	}
	l, err := parseDimensions(b)
	if err != nil {
		return Layout{}, err
	}
	if len(b) == Size(l.Length, l.PieceLength) {
		l.Hashes = b[len(l.encodeHeader(Name)) : len(b)-len(infoTail)]
	}
	if !bytes.Equal(l.Encode(), b) {
		return Layout{}, fmt.Errorf("%w: info dictionary has another form than ours", ErrInvalid)
	}
	return l, nil
}

// IsPart reports whether b can be the part at offset of a valid info dictionary of size bytes. The part at offset 0
// must include all fields before the piece hashes. If all parts pass, the whole dictionary has the form that Encode
// produces.
func IsPart(b []byte, offset, size int) bool {
	if offset == 0 {
		l, err := parseDimensions(b)
		if err != nil || Size(l.Length, l.PieceLength) != size || !bytes.HasPrefix(b, l.encodeHeader(Name)) {
			return false
		}
	}
	tail := size - len(infoTail)
	for i := max(offset, tail); i < offset+len(b); i++ {
		if i >= size || b[i-offset] != infoTail[i-tail] {
			return false
		}
	}
	return true
}

func parseDimensions(b []byte) (Layout, error) {
	var l Layout
	const head = "d6:lengthi%de4:name7:" + Name + "12:piece lengthi%de6:pieces"
	if _, err := fmt.Sscanf(string(b[:min(len(b), 128)]), head, &l.Length, &l.PieceLength); err != nil {
		return Layout{}, fmt.Errorf("%w: info dictionary has another form than ours", ErrInvalid)
	}
	return l, Check(l.Length, l.PieceLength)
}

// FromLibrary converts and checks an info dictionary that the BitTorrent library
// has received from peers.
func FromLibrary(info *metainfo.Info) (Layout, error) {
	l := Layout{Length: info.Length, PieceLength: info.PieceLength, Hashes: info.Pieces}
	if err := Check(l.Length, l.PieceLength); err != nil {
		return Layout{}, err
	}
	if len(l.Hashes) != CountPieces(l.Length, l.PieceLength)*HashSize {
		return Layout{}, fmt.Errorf("%w: %d bytes of piece hashes", ErrInvalid, len(l.Hashes))
	}
	return l, nil
}

// ParseHash reads an info hash in lower-case hex. It does not allocate: a node calls it for each payload in its periodic checks.
func ParseHash(s string) (metainfo.Hash, error) {
	var h metainfo.Hash
	b, err := hex.AppendDecode(h[:0], []byte(s))
	if err != nil || len(b) != len(h) || strings.ToLower(s) != s {
		return metainfo.Hash{}, fmt.Errorf("%w: info hash %q", ErrInvalid, s)
	}
	return metainfo.Hash(b), nil
}

// Matches reports whether b has the hash of piece i.
func (l Layout) Matches(i int, b []byte) bool {
	sum := sha1.Sum(b) //nolint:gosec // BEP 3 requires SHA-1; the whole payload is also checked by SHA-256
	return bytes.Equal(sum[:], l.Hashes[i*HashSize:(i+1)*HashSize])
}
