package compat_test

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/require"

	"redflag/e2e/compat"
)

// form is a way in which a release has left its state. Its value is its letter in rows.txt.
type form byte

const (
	stopped  form = 'c'
	killed   form = 'k'
	young    form = 'y'
	snapshot form = 's'
	backup   form = 'b'
)

// forms has the order of the columns in rows.txt.
var forms = []form{stopped, killed, young, snapshot, backup}

const frozenHeader = `# The rows with which this release's data opens. Each line has the recordings with that row, its kind, its key and its value.
#   c  cleanly stopped    k  killed    y  killed before its first flush    s  snapshot    b  backup
# Values are CBOR in diagnostic notation, and a long string ends with its SHA-256. See frozen_test.go.
`

// checkFrozen compares the rows of each form with a file. While a release is recorded, it writes the file if that is missing.
func checkFrozen(t *testing.T, file string, got map[form][]string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if os.IsNotExist(err) && os.Getenv(compat.RecordTo) != "" {
		require.NoError(t, os.WriteFile(file, freeze(got), 0o644))
		return
	}
	require.NoError(t, err)
	for column, f := range forms {
		want, now := map[string]string{}, map[string]string{}
		for line := range strings.Lines(string(text)) {
			if line[0] != '#' && line[column] == byte(f) {
				key, value, _ := strings.Cut(strings.TrimSpace(line[len(forms):]), " = ")
				want[key] = value
			}
		}
		for _, line := range got[f] {
			key, value, _ := strings.Cut(line, " = ")
			now[key] = value
		}
		if !strings.Contains(file, compat.Newest) { // its data needs no migration
			want, now = withoutIntended(f, want), withoutIntended(f, now)
		}
		for _, key := range compat.Differences(want, now) {
			t.Errorf("recording %c, row %s\n\tfrozen: %s\n\ttoday:  %s", f, key, cmp.Or(want[key], "none"), cmp.Or(now[key], "none"))
		}
	}
}

// freeze returns the text of rows.txt, which has a row only once if several forms share it.
func freeze(rows map[form][]string) []byte {
	columns := map[string][]byte{}
	for column, f := range forms {
		for _, line := range rows[f] {
			if columns[line] == nil {
				columns[line] = slices.Repeat([]byte("-"), len(forms))
			}
			columns[line][column] = byte(f)
		}
	}
	text := []byte(frozenHeader)
	for _, line := range slices.Sorted(maps.Keys(columns)) {
		text = fmt.Appendf(text, "%s %s\n", columns[line], line)
	}
	return text
}

// kinds names the first byte of a key, as consensus/state does. Other kinds are shown as numbers.
var kinds = map[byte]string{
	0x01: "meta", 0x02: "node", 0x03: "token", 0x04: "agent", 0x05: "artifact", 0x06: "trust-file", 0x07: "rollout", 0x08: "members",
	0x09: "progress", 0x0A: "order", 0x0B: "execution", 0x0C: "released", 0x0D: "joined", 0x0E: "deadline", 0x0F: "ended", 0x10: "history",
	0x11: "log", 0x3C: "settings", 0x3D: "settings-history", 0x40: "revoked", 0x41: "audit", 0x42: "operator", 0x50: "coordinator",
	0x5A: "request", 0x5B: "request-order", 0x5E: "shared", 0x5F: "inventory", 0x64: "updates", 0x65: "assignment", 0x66: "offline",
	0x67: "wave", 0x68: "concern", 0x69: "down", 0x6B: "policy", 0x6C: "patch-set", 0x6D: "block", 0x6E: "event", 0x6F: "unresolved",
	0x70: "last-event",
}

// ofTheOpening matches the rows that tell how a state was opened, and not what users have stored. They are not frozen:
//
//   - the applied index, which has the epoch
//   - the levels of the cluster and of its nodes
//   - the time of the last tick
//   - the revoked keys of the nodes that a recovery leaves behind, and the version of their list
var ofTheOpening = regexp.MustCompile(`^(meta (applied|levels|tick|revocations)|revoked \S+) = `)

// indexOfTheOpening matches the log index at which a state was migrated, which some rows record. It is one of the first
// indexes of the first or second epoch, and is frozen as OPENED.
var indexOfTheOpening = regexp.MustCompile(`\b(10995116277|21990232555)\d\d\b`)

var (
	unprintable = regexp.MustCompile(`(?s)[^!-~]+`)
	longString  = regexp.MustCompile(`h'[0-9a-f]{17,}'|"(?:[^"\\]|\\.)*"`)
)

// describeRows returns one line for each row that is frozen.
func describeRows(rows map[string]string) (lines []string) {
	for key, value := range rows {
		kind := cmp.Or(kinds[key[0]], fmt.Sprintf("%#x", key[0]))
		name := unprintable.ReplaceAllStringFunc(key[1:], func(b string) string { return fmt.Sprintf("<%x>", b) })
		if kind == "request" {
			name = fmt.Sprintf("%.8x", key[1:])
		}
		text, err := cbor.Diagnose([]byte(value))
		if err != nil { // a number, an ID or a bitmap
			text = fmt.Sprintf("h'%x'", value)
		}
		if line := kind + " " + name + " = " + longString.ReplaceAllStringFunc(text, shorten); !ofTheOpening.MatchString(line) {
			lines = append(lines, indexOfTheOpening.ReplaceAllString(line, "OPENED"))
		}
	}
	return lines
}

// ofRecorder matches the start of a string that names the recording machine's temporary directory or package mirror.
var ofRecorder = regexp.MustCompile(`"(/tmp|(http://)?deb\.[a-z]+\.org)`)

// shorten replaces the end of a long string in diagnostic notation with the start of its hash.
func shorten(s string) string {
	keep, longest := 24, 60
	if s[0] == 'h' {
		keep, longest = 2, 0
	}
	if len(s) <= longest {
		return ofRecorder.ReplaceAllString(s, `"RECORDER`)
	}
	sum := sha256.Sum256([]byte(s))
	return fmt.Sprintf("%s…%x%s", ofRecorder.ReplaceAllString(s[:keep], `"RECORDER`), sum[:4], s[len(s)-1:])
}
