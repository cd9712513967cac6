package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
)

// Footnotes are the sentences that many rows of a table share, and that would make it too wide.
type Footnotes []string

// Mark adds a sentence unless it is there, and returns the cell that refers to it.
func (f *Footnotes) Mark(sentence string) string {
	if !slices.Contains(*f, sentence) {
		*f = append(*f, sentence)
	}
	return fmt.Sprintf("[%d]", slices.Index(*f, sentence)+1)
}

// Print prints each sentence with its mark.
func (f *Footnotes) Print(w io.Writer) {
	width := cmp.Or(terminalWidth(w), usualWidth)
	for _, sentence := range *f {
		fmt.Fprint(w, hanging(f.Mark(sentence)+" ", Plain(sentence), width))
	}
}
