package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

const (
	columnGap = 2
	// narrowText is the width below which no column is wrapped.
	narrowText = 24
)

// PrintTable prints aligned columns, or the message in empty if there are no rows. It replaces control characters.
// On a terminal it wraps what does not fit. Elsewhere each row stays one line, because scripts read it with grep and awk.
func PrintTable(w io.Writer, empty string, header []string, rows [][]string) error {
	clean := make([][]string, len(rows))
	for i, row := range rows {
		for _, cell := range row {
			clean[i] = append(clean[i], Plain(cell))
		}
	}
	return PrintColoured(w, empty, header, clean)
}

// PrintColoured is PrintTable for cells that may contain escape sequences.
func PrintColoured(w io.Writer, empty string, header []string, rows [][]string) error {
	if len(rows) == 0 {
		_, err := fmt.Fprintln(w, empty)
		return err
	}
	_, err := io.WriteString(w, tableText(header, rows, terminalWidth(w)))
	return err
}

// tableText lays out a table within a width, or with 0 in any width. Columns without room go beneath their row.
func tableText(header []string, rows [][]string, width int) string {
	widths := columnWidths(append([][]string{header}, rows...), width)
	var out strings.Builder
	writeRow(&out, header, widths)
	for _, row := range rows {
		writeRow(&out, row, widths)
		for i := len(widths); i < min(len(row), len(header)); i++ {
			if row[i] != "" && row[i] != "-" {
				out.WriteString(hanging("  "+header[i]+": ", row[i], width))
			}
		}
	}
	return out.String()
}

// columnWidths returns the widths of the first columns, as many as fit. No column is narrower than its longest word, so
// that IDs can be copied.
func columnWidths(rows [][]string, width int) []int {
	var wanted, widths []int
	for _, row := range rows {
		for i, cell := range row {
			if i == len(wanted) {
				wanted = append(wanted, 0)
				widths = append(widths, 0)
			}
			wanted[i] = max(wanted[i], widthOf(cell))
			widths[i] = max(widths[i], min(wanted[i], narrowText), longestWord(cell))
		}
	}
	if width == 0 || rowWidth(wanted) <= width {
		return wanted
	}
	for len(widths) > 1 && rowWidth(widths) > width {
		widths = widths[:len(widths)-1]
	}
	for rowWidth(widths) < width && !slices.Equal(widths, wanted[:len(widths)]) {
		for i := range widths {
			if widths[i] < wanted[i] && rowWidth(widths) < width {
				widths[i]++
			}
		}
	}
	return widths
}

func rowWidth(widths []int) int {
	sum := columnGap * (len(widths) - 1)
	for _, w := range widths {
		sum += w
	}
	return sum
}

func writeRow(out *strings.Builder, row []string, widths []int) {
	cells := make([][]string, min(len(row), len(widths)))
	height := 1
	for i := range cells {
		cells[i] = wrap(row[i], widths[i])
		height = max(height, len(cells[i]))
	}
	for line := range height {
		for i, cell := range cells {
			part := ""
			if line < len(cell) {
				part = cell[line]
			}
			out.WriteString(part)
			if i < len(cells)-1 {
				out.WriteString(strings.Repeat(" ", widths[i]-widthOf(part)+columnGap))
			}
		}
		out.WriteByte('\n')
	}
}
