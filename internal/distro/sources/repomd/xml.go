package repomd

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"

	"redflag/internal/distro/sources/bounded"
)

// Limits of an unpacked list. The largest real entries are kernels, which provide some 30,000 symbols.
const (
	maxList  = 4 << 30  // bytes
	maxEntry = 16 << 20 // bytes
	maxToken = 2 << 20  // bytes of one tag or text
	// The decoder needs much more memory for elements and attributes than they have bytes.
	maxElements   = 200_000 // of one entry
	maxAttributes = 64
	maxDepth      = 16
)

// elements calls each for every XML element with the given name in a list, which may be compressed.
func elements[E any](r io.Reader, name string, each func(*E)) error {
	plain, done, err := bounded.Unpack(r)
	if err != nil {
		return fmt.Errorf("unpack the list of %ss: %w", name, err)
	}
	defer done()
	in := newTokens(plain)
	for dec := xml.NewTokenDecoder(in); ; {
		token, err := dec.Token()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the list of %ss: %w", name, err)
		}
		start, ok := token.(xml.StartElement)
		if !ok || start.Name.Local != name {
			continue
		}
		var e E
		if err := dec.DecodeElement(&e, &start); err != nil {
			return fmt.Errorf("read the list of %ss: %w", name, err)
		}
		each(&e)
		in.nextEntry()
	}
}

// tokens reads the tokens of a list within its limits.
type tokens struct {
	raw             *xml.Decoder
	entry, token    bounded.Limit
	depth, elements int
}

func newTokens(r io.Reader) *tokens {
	t := &tokens{entry: bounded.Limit{Of: "one entry", Max: maxEntry}, token: bounded.Limit{Of: "one tag or text", Max: maxToken}}
	t.raw = xml.NewDecoder(t.token.Reader(t.entry.Reader(bounded.Reader(r, "the list", maxList))))
	return t
}

func (t *tokens) nextEntry() {
	t.entry.Reset()
	t.elements = 0
}

// Token implements xml.TokenReader.
func (t *tokens) Token() (xml.Token, error) {
	t.token.Reset()
	token, err := t.raw.RawToken()
	switch tag := token.(type) {
	case xml.EndElement:
		t.depth--
	case xml.StartElement:
		switch t.depth, t.elements = t.depth+1, t.elements+1; {
		case t.depth > maxDepth:
			return nil, fmt.Errorf("the nesting %w of %d levels", bounded.ErrExceeded, maxDepth)
		case t.elements > maxElements:
			return nil, fmt.Errorf("one entry %w of %d elements", bounded.ErrExceeded, maxElements)
		case len(tag.Attr) > maxAttributes:
			return nil, fmt.Errorf("one tag %w of %d attributes", bounded.ErrExceeded, maxAttributes)
		}
	}
	return token, err
}
