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
		if isPlainCell(cell) {
			out[i] = cell
			continue
		}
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

// isPlainCell reports whether a cell obviously needs no escaping. A report has millions of such cells.
func isPlainCell(cell string) bool {
	for i := range len(cell) {
		if c := cell[i]; c < ' ' || c > '~' || c == ';' {
			return false
		}
	}
	return cell == "" || !strings.Contains(`=+-@ "`, cell[:1])
}
