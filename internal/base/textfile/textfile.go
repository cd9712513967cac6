// Package textfile reads the text files that people write or copy, as editors and shells save them:
// in UTF-8 or UTF-16, with or without a byte order mark.
//
// Its errors must never quote a file's content, which may be a secret.
package textfile

import (
	"bytes"
	"strings"

	"golang.org/x/text/encoding/unicode"

	"redflag/internal/base/durable"
)

// MaxSize is the limit for files whose format has none of its own, in bytes.
const MaxSize = 1 << 20

// Read returns the content of a file in UTF-8. A file of more than limit bytes is an error that names the limit.
func Read(path string, limit int64) ([]byte, error) {
	b, err := durable.ReadFile(path, limit)
	return decode(b), err
}

// decode converts UTF-16, and removes byte order marks at the start. Other bytes stay as they are.
func decode(b []byte) []byte {
	if order, wide := byteOrder(b); wide {
		b, _ = unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder().Bytes(b) // it replaces what is invalid
	}
	return bytes.TrimLeft(b, "\ufeff")
}

// IsUTF16 reports whether b begins with a byte order mark of UTF-16, or with two ASCII characters in UTF-16.
func IsUTF16(b []byte) bool {
	_, wide := byteOrder(b)
	return wide
}

func byteOrder(b []byte) (order unicode.Endianness, wide bool) {
	ascii := func(low, high int) bool { return len(b) >= 4 && b[high] == 0 && b[low] > 0 && b[low] < 0x80 }
	if bytes.HasPrefix(b, []byte{0xff, 0xfe}) || ascii(0, 1) && ascii(2, 3) {
		return unicode.LittleEndian, true
	}
	return unicode.BigEndian, bytes.HasPrefix(b, []byte{0xfe, 0xff}) || ascii(1, 0) && ascii(3, 2)
}

// Passphrase returns a passphrase as a person would type it. saved may be the bytes of a file, from whose
// end the bytes CR and LF were removed. Keys depend on the result, so it must never change.
func Passphrase(saved string) string {
	b := []byte(saved)
	if IsUTF16(b) && len(b)%2 == 1 {
		b = append(b, '\n') // the second byte of a big-endian line break
	}
	if typed := string(decode(b)); typed != saved {
		return strings.TrimRight(typed, "\r\n")
	}
	return saved
}
