package api

import (
	"strings"
	"unicode"
)

// TextCells escapes the cells of a CSV row so that a spreadsheet runs none of them as a formula. It
// puts an apostrophe before each character that could begin a formula: at the start of a cell, and after
// a semicolon, tab or line break, where spreadsheets with other separators begin a new cell.
// Control characters become spaces.
func TextCells(cells ...string) []string {
	out := make([]string, len(cells))
	for i, cell := range cells {
		var b strings.Builder
		start := true
		for _, r := range cell {
			if start && strings.ContainsRune("=+-@＝＋－＠", r) {
				b.WriteByte('\'')
			}
			separator := strings.ContainsRune(";\t\r\n", r)
			if unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
				r = ' '
			}
			start = separator || (start && (r == ' ' || r == '"'))
			b.WriteRune(r)
		}
		out[i] = b.String()
	}
	return out
}
