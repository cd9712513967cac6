package workaround

import (
	"bytes"
	"strconv"
)

// maxNesting is how deep lists and dictionaries may nest. Messages need two levels, and torrent files three.
const maxNesting = 8

// SafeToDecode reports whether the BitTorrent library may decode the bencoded value with which b begins. Its decoder
// recurses once for each level of nesting, and allocates a string before reading it (GO-2026-6894). So the value
// must be shallow, and lie within b. Other mistakes are left to the decoder.
func SafeToDecode(b []byte) bool {
	for depth := 0; len(b) > 0; {
		ok := true
		switch b[0] {
		case 'd', 'l':
			depth++
			b = b[1:]
		case 'e':
			depth--
			b = b[1:]
		case 'i':
			_, b, ok = bytes.Cut(b, []byte("e"))
		default:
			b, ok = skipString(b)
		}
		if !ok || depth < 0 || depth > maxNesting {
			return false
		}
		if depth == 0 {
			return true
		}
	}
	return false
}

func skipString(b []byte) (rest []byte, ok bool) {
	digits, rest, ok := bytes.Cut(b, []byte(":"))
	length, err := strconv.Atoi(string(digits))
	if !ok || err != nil {
		return nil, false
	}
	if length < 0 || length > len(rest) {
		return nil, false
	}
	return rest[length:], true
}
