package cli

import (
	"io"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"
)

const (
	// usualWidth is the number of columns where a terminal tells none, and leastWidth the fewest that output is fitted to.
	usualWidth = 120
	leastWidth = 80
)

// terminalWidth returns the number of columns of w, or 0 if it is not a terminal.
func terminalWidth(w io.Writer) int {
	f, ok := Raw(w).(*os.File)
	if !ok || !IsTerminal(f) {
		return 0
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil || width == 0 {
		return usualWidth
	}
	return max(width, leastWidth)
}

var colourCode = regexp.MustCompile("\x1b\\[[0-9;]*m")

// widthOf counts the visible characters of s.
func widthOf(s string) int {
	if strings.Contains(s, "\x1b") {
		s = colourCode.ReplaceAllString(s, "")
	}
	return utf8.RuneCountInString(s)
}

// wordsOf splits s after each space and comma.
func wordsOf(s string) (words []string) {
	for list := range strings.SplitAfterSeq(s, " ") {
		words = append(words, strings.SplitAfter(list, ",")...)
	}
	return words
}

func longestWord(s string) (longest int) {
	for _, word := range wordsOf(s) {
		longest = max(longest, widthOf(strings.TrimRight(word, " ")))
	}
	return longest
}

// wrap breaks s into lines of a width. A longer word stays whole.
func wrap(s string, width int) (lines []string) {
	if widthOf(s) <= width {
		return []string{s}
	}
	line := ""
	for _, word := range wordsOf(s) {
		if line != "" && widthOf(strings.TrimRight(line+word, " ")) > width {
			lines = append(lines, strings.TrimRight(line, " "))
			line = ""
		}
		line += word
	}
	return append(lines, strings.TrimRight(line, " "))
}

// hanging returns label and s, with the further lines of s beneath its first.
func hanging(label, s string, width int) string {
	indent := widthOf(label)
	return label + strings.Join(wrap(s, width-indent), "\n"+strings.Repeat(" ", indent)) + "\n"
}
