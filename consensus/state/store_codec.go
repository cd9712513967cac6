package state

import (
	"encoding/binary"
	"fmt"
	"unicode/utf8"

	"github.com/fxamacker/cbor/v2"

	"redflag/api"
)

// Rows and entries are encoded as CBOR in core deterministic encoding (RFC 8949,
// section 4.2.1): equal values have equal bytes, and therefore equal states have
// equal hashes.
var (
	encoding = mustEncMode()
	decoding = mustDecMode()
)

// maxElements limits each list and each map, so that a small entry cannot need much memory.
const maxElements = 1 << 16

func mustEncMode() cbor.EncMode {
	opts := cbor.CoreDetEncOptions()
	opts.Time = cbor.TimeRFC3339NanoUTC // exact to the nanosecond; a zero time becomes null
	mode, err := opts.EncMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return mode
}

func mustDecMode() cbor.DecMode {
	mode, err := cbor.DecOptions{
		DupMapKey:        cbor.DupMapKeyEnforcedAPF,
		IndefLength:      cbor.IndefLengthForbidden,
		TagsMd:           cbor.TagsForbidden,
		MaxNestedLevels:  16,
		MaxArrayElements: maxElements,
		MaxMapPairs:      maxElements,
	}.DecMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return mode
}

func marshal(v any) ([]byte, error) {
	b, err := encoding.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encode %T: %w", v, err)
	}
	return b, nil
}

func unmarshal(b []byte, v any) error {
	if err := decoding.Unmarshal(b, v); err != nil {
		return fmt.Errorf("decode %T: %w", v, err)
	}
	return nil
}

// decodable reports whether unmarshal would accept b, which must be the output of marshal. The encoder writes invalid
// UTF-8 and overlong lists, but the decoder refuses both. This check costs a tenth of a full decoding, which matters
// because it runs for every poll.
func decodable(b []byte) bool {
	for len(b) > 0 {
		kind := b[0] >> 5
		n := uint64(b[0] & 31)
		head := 1
		if n >= 24 { // the number follows, in 1, 2, 4 or 8 bytes
			var number [8]byte
			size := 1 << (n - 24)
			copy(number[8-size:], b[1:])
			n = binary.BigEndian.Uint64(number[:])
			head = 1 + size
		}
		b = b[head:]
		switch kind {
		case 2, 3: // bytes, text
			if kind == 3 && !utf8.Valid(b[:n]) {
				return false
			}
			b = b[n:]
		case 4, 5: // a list, a map; their elements follow
			if n > maxElements {
				return false
			}
		default:
		}
	}
	return true
}

// errNotStorable is the error for a change that marshal accepts and unmarshal does not.
func errNotStorable() *api.Error {
	return api.Errorf(api.CodeInvalid, "the change contains text that is not UTF-8, or a list that is too long").
		WithHint("a list can have %d elements", maxElements)
}
