// Package rpmfile reads RPM packages of the formats 4 and 6. Such a file has a lead, a header with signatures, the
// header that describes the package, and a compressed archive.
//
// It must never decide whether a package is genuine.
package rpmfile

import (
	"encoding/binary"
	"errors"
	"io"
	"strconv"
	"strings"
)

// Magic is the beginning of a package file.
const Magic = "\xed\xab\xee\xdb"

// MaxHeader bounds the values of a header, in bytes.
const MaxHeader = 32 << 20

const (
	leadSize    = 96
	headerMagic = 0x8eade801
	maxTags     = 1 << 12
	countsSize  = 8  // of the two numbers with which the text of a header begins
	entrySize   = 16 // of each entry that follows them
)

// Tag names a value of a header.
type Tag uint32

// The tags that other packages read.
const (
	ChangelogNames Tag = 1081
	ChangelogTexts Tag = 1082
	// PayloadFlags has the level of the compression, and a T if it ran with threads.
	PayloadFlags Tag = 1126
)

const (
	tagName    Tag = 1000
	tagVersion Tag = 1001
	tagRelease Tag = 1002
	tagEpoch   Tag = 1003
	tagArch    Tag = 1022
)

// ErrFormat means that bytes are not what rpm writes.
var ErrFormat = errors.New("not an RPM package, or a damaged one")

// ErrTooLarge means that a header is larger than MaxHeader.
var ErrTooLarge = errors.New("the header of the package is too large")

// Header describes a package.
type Header struct {
	// Text is the header without its magic number, as rpm's database keeps it.
	Text []byte

	entries []entry
	data    []byte
}

type entry struct {
	Tag                 Tag
	Type, Offset, Count uint32
}

// Read reads a package file up to its archive.
func Read(r io.Reader) (*Header, error) {
	var lead [leadSize]byte
	if _, err := io.ReadFull(r, lead[:]); err != nil || string(lead[:len(Magic)]) != Magic {
		return nil, ErrFormat
	}
	signatures, err := readHeader(r, 0)
	if err != nil {
		return nil, err
	}
	return readHeader(r, -len(signatures.data)&7) // aligned to 8 bytes
}

func readHeader(r io.Reader, skip int) (*Header, error) {
	var start struct{ Magic, _ uint32 }
	if _, err := io.CopyN(io.Discard, r, int64(skip)); err != nil || binary.Read(r, binary.BigEndian, &start) != nil || start.Magic != headerMagic {
		return nil, ErrFormat
	}
	return ReadText(r)
}

// ReadText reads the Text of a header.
func ReadText(r io.Reader) (*Header, error) {
	var counts [countsSize]byte
	if _, err := io.ReadFull(r, counts[:]); err != nil {
		return nil, ErrFormat
	}
	tags, size := binary.BigEndian.Uint32(counts[:]), binary.BigEndian.Uint32(counts[4:])
	if tags > maxTags {
		return nil, ErrFormat
	}
	if size > MaxHeader {
		return nil, ErrTooLarge
	}
	length := int64(tags*entrySize + size)
	rest, err := io.ReadAll(io.LimitReader(r, length))
	if err != nil || int64(len(rest)) != length {
		return nil, ErrFormat
	}
	h := &Header{Text: append(counts[:], rest...), entries: make([]entry, tags)}
	h.data = h.Text[countsSize+tags*entrySize:]
	_, err = binary.Decode(rest, binary.BigEndian, h.entries)
	return h, err
}

// find returns the entry of a tag, and the bytes from its first value on. Both are empty if there is none.
func (h *Header) find(tag Tag) (entry, []byte) {
	for _, e := range h.entries {
		if e.Tag == tag && e.Offset < uint32(len(h.data)) {
			return e, h.data[e.Offset:]
		}
	}
	return entry{}, nil
}

// Strings returns the first values of a tag that has strings.
func (h *Header) Strings(tag Tag, most uint32) []string {
	e, data := h.find(tag)
	all := strings.SplitN(string(data), "\x00", int(min(e.Count, most))+1)
	return all[:len(all)-1]
}

// String returns the value of a tag that has a string, or "".
func (h *Header) String(tag Tag) string { return append(h.Strings(tag, 1), "")[0] }

// numbers returns the first values of a tag that has integers.
func (h *Header) numbers(tag Tag, most uint32) (all []uint64) {
	e, data := h.find(tag)
	width := map[uint32]int{3: 2, 4: 4, 5: 8}[e.Type]
	for ; width > 0 && len(data) >= width && uint32(len(all)) < min(e.Count, most); data = data[width:] {
		var n [8]byte
		copy(n[len(n)-width:], data)
		all = append(all, binary.BigEndian.Uint64(n[:]))
	}
	return all
}

// Package returns the name, the version as dnf prints it, and the architecture.
func (h *Header) Package() (name, version, arch string) {
	version = h.String(tagVersion) + "-" + h.String(tagRelease)
	if epoch := h.numbers(tagEpoch, 1); epoch != nil && epoch[0] != 0 {
		version = strconv.FormatUint(epoch[0], 10) + ":" + version
	}
	return strings.Clone(h.String(tagName)), version, strings.Clone(h.String(tagArch))
}
