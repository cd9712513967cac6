package text

import (
	"bytes"
	"fmt"
	"io"
	"unicode"
	"unicode/utf8"
)

// Escaper writes control characters other than line feeds and tabs as escapes such as \u001b. That
// is harmless on a terminal, and leaves the meaning of JSON unchanged. Each write must have whole characters.
type Escaper struct{ To io.Writer }

// Write implements io.Writer.
func (e Escaper) Write(p []byte) (int, error) {
	var escaped []byte
	rest := p
	for i := bytes.IndexFunc(rest, controls); i >= 0; i = bytes.IndexFunc(rest, controls) {
		r, size := utf8.DecodeRune(rest[i:])
		escaped, rest = fmt.Appendf(escaped, `%s\u%04x`, rest[:i], r), rest[i+size:]
	}
	if escaped != nil {
		rest = append(escaped, rest...)
	}
	if _, err := e.To.Write(rest); err != nil {
		return 0, err
	}
	return len(p), nil
}

func controls(r rune) bool {
	return r != '\n' && r != '\t' && unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.Is(unicode.Bidi_Control, r)
}
