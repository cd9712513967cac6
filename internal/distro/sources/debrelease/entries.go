package debrelease

import (
	"regexp"
	"strings"
)

// Entry is one suite at one address in apt's sources.
type Entry struct {
	URI, Suite string
	// SignedBy is a list of files and fingerprints, or a key. Without it, the machine's common keys count.
	SignedBy string
	// Trusted says that apt needs no signature.
	Trusted bool
}

var (
	optionSignedBy = regexp.MustCompile(`[\s\[]signed-by=([^\s\]]+)`)
	optionTrusted  = regexp.MustCompile(`[\s\[]trusted=(\w+)`)
	fieldSignedBy  = field("Signed-By")
	fieldTrusted   = field("Trusted")
	// folding matches what deb822(5) puts before a continuation line, and its form of an empty one.
	folding = regexp.MustCompile(`(?m)^[ \t]+(\.$)?`)
	comment = regexp.MustCompile(`(?m)^#.*\n?`)
)

// maxEntries bounds the entries of a file: a stanza has the product of its addresses and suites.
const maxEntries = 1000

// LineEntries reads sources in the one-line format.
func LineEntries(text string) (entries []Entry) {
	for _, m := range lineEntry.FindAllStringSubmatch(text, -1) {
		if words := strings.Fields(m[1]); len(words) >= 2 {
			entries = append(entries, Entry{
				URI: words[0], Suite: words[1], SignedBy: group(optionSignedBy, m[0]), Trusted: group(optionTrusted, m[0]) == "yes",
			})
		}
	}
	return entries
}

// StanzaEntries reads sources in the deb822 format.
func StanzaEntries(text string) (entries []Entry) {
	for _, s := range stanza.FindAllString(comment.ReplaceAllString(text, ""), -1) {
		e := Entry{SignedBy: folding.ReplaceAllString(group(fieldSignedBy, s), ""), Trusted: group(fieldTrusted, s) == "yes"}
		for e.URI = range strings.FieldsSeq(group(fieldURIs, s)) {
			for e.Suite = range strings.FieldsSeq(group(fieldSuites, s)) {
				if len(entries) == maxEntries {
					return entries
				}
				entries = append(entries, e)
			}
		}
	}
	return entries
}

// group returns the first group of a pattern's first match, or "".
func group(pattern *regexp.Regexp, text string) string {
	if m := pattern.FindStringSubmatch(text); m != nil {
		return strings.TrimSpace(m[1])
	}
	return ""
}
