package compat

import (
	"bytes"
	"embed"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// RecordTo is the environment variable with the absolute path of a directory. If it is set, tests
// write what this version offers to that directory, and compare nothing.
const RecordTo = "REDFLAG_RECORD"

//go:embed versions/*/*.txt versions/*/*.json
var recorded embed.FS

//go:embed replaced.txt
var replaced string

// demands marks a line that says what a caller must do. Today's product may demand no more than
// the last release did.
const demands = " demands "

// Surface is one way in which programs use the product.
type Surface struct {
	File string // file name in the directory of the last release
	// Lines lists what a recording offers. If it is nil, the recording's own lines are used.
	Lines func(recording []byte) ([]string, error)
}

// Check fails the test for everything that the last release offered, that today's recording
// lacks, and that has no line in replaced.txt.
func (s Surface) Check(t *testing.T, today []byte) {
	t.Helper()
	if dir := os.Getenv(RecordTo); dir != "" {
		if strings.HasSuffix(s.File, ".json") {
			var short bytes.Buffer
			require.NoError(t, json.Compact(&short, today))
			today = short.Bytes()
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, s.File), today, 0o644))
		return
	}
	recording, err := recorded.ReadFile(path.Join("versions", Newest, s.File))
	require.NoError(t, err)
	used := set(report(t, Newest, s.File, s.missing(s.lines(t, recording), s.lines(t, today))))
	for rule := range replacements(s.File) {
		if !used[rule] {
			t.Errorf("e2e/compat/replaced.txt: nothing of %s needs this line any more: %s", s.File, rule)
		}
	}
}

// Compare fails the test for each line that a released version had and that is missing from now, unless
// the given section of replaced.txt lists the line.
func Compare(t *testing.T, version, section string, old, now []string) {
	t.Helper()
	report(t, version, section, Surface{}.missing(old, now))
}

// report fails the test for missing lines that replaced.txt does not cover, and returns the entries that it used.
func report(t *testing.T, version, section string, missing []string) (used []string) {
	t.Helper()
	reviewed := replacements(section)
	for _, line := range missing {
		if rule := covering(reviewed, line); rule != "" {
			used = append(used, rule)
			continue
		}
		t.Errorf("version %s had this, and it is gone or different:\n\t%s\n"+
			"Keep it, or see \"Remove or rename something\" in CONTRIBUTING.md.", version, line)
	}
	return used
}

func (s Surface) lines(t *testing.T, recording []byte) []string {
	t.Helper()
	if s.Lines == nil {
		return strings.Split(strings.TrimSpace(string(recording)), "\n")
	}
	lines, err := s.Lines(recording)
	require.NoError(t, err)
	return lines
}

// missing returns the lines of old that are missing from now, and the demands that are new in now.
func (s Surface) missing(old, now []string) (out []string) {
	has, had := set(now), map[string]bool{}
	for _, line := range old {
		had[line] = true
		if !has[line] && !strings.Contains(line, demands) {
			out = append(out, line)
		}
	}
	for _, line := range now {
		if of, _, ok := strings.Cut(line, demands); ok && had[of] && !had[line] {
			out = append(out, line)
		}
	}
	return out
}

func set(lines []string) map[string]bool {
	out := make(map[string]bool, len(lines))
	for _, l := range lines {
		out[l] = true
	}
	return out
}

// Versions lists the released versions, by the names of their directories.
func Versions() []string {
	folders, err := fs.ReadDir(recorded, "versions")
	if err != nil {
		panic(fmt.Sprintf("read embedded versions: %v", err)) // cannot happen
	}
	names := make([]string, 0, len(folders))
	for _, f := range folders {
		names = append(names, f.Name())
	}
	return names
}

// replacements returns the lines of replaced.txt for a file, each mapped to its replacement.
func replacements(file string) map[string]string {
	out, section := map[string]string{}, ""
	for line := range strings.Lines(replaced) {
		line = strings.TrimSpace(line)
		if name, ok := strings.CutPrefix(line, "["); ok {
			section = strings.TrimSuffix(name, "]")
		} else if was, instead, ok := strings.Cut(line, " -> "); ok && section == file && !strings.HasPrefix(line, "#") {
			out[strings.TrimSpace(was)] = instead
		}
	}
	return out
}

// covering returns the reviewed line that covers a missing one, or "". A line that ends with *
// covers every line with that prefix.
func covering(reviewed map[string]string, line string) string {
	if _, ok := reviewed[line]; ok {
		return line
	}
	rules := slices.Sorted(func(yield func(string) bool) {
		for rule := range reviewed {
			if start, ok := strings.CutSuffix(rule, "*"); ok && strings.HasPrefix(line, start) && !yield(rule) {
				return
			}
		}
	})
	if len(rules) == 0 {
		return ""
	}
	return rules[0]
}
