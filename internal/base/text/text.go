// Package text shortens and cleans text for people to read, and suggests spellings.
//
// The replicated state must never depend on this package: an improvement here would make the state differ
// between nodes of different versions.
package text

import (
	"strconv"
	"strings"
	"unicode"
)

// Head returns the first limit bytes of s, without invalid UTF-8 such as a partial character.
func Head(s string, limit int) string { return strings.ToValidUTF8(s[:min(len(s), limit)], "") }

// Clip returns s as valid UTF-8. If s is longer than limit bytes, it is cut, and ends with an ellipsis.
func Clip(s string, limit int) string {
	if len(s) <= limit {
		return strings.ToValidUTF8(s, "\uFFFD")
	}
	return Head(s, limit-1) + "…"
}

// Printable replaces each control character by a space, so that text from another machine cannot
// control a terminal.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, s)
}

// OneLine replaces each run of line breaks and other control characters by one space.
func OneLine(s string) string {
	if isPrintableASCII(s) { // nodes do this for every machine of a fleet
		return s
	}
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }), " ")
}

func isPrintableASCII(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// Uncounted is the total of a list that may have been shortened already.
const Uncounted = -1

// Some joins the first names of a list that has total names, no more than most: "a, b, c and 2 more". If total is
// Uncounted, a longer list ends with "and others".
func Some(names []string, total, most int) string {
	if total == Uncounted && len(names) > most {
		return strings.Join(names[:most], ", ") + " and others"
	}
	names = names[:min(len(names), most)]
	list := strings.Join(names, ", ")
	if more := total - len(names); more > 0 {
		list += " and " + strconv.Itoa(more) + " more"
	}
	return list
}

// Counted returns a number with its noun, such as "1 node" or "3 nodes".
func Counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.Itoa(n) + " " + noun
}

// WarningPrefix begins each warning of the CLI.
const WarningPrefix = "warning: "
