package changelog

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/distro/sources/repomd"
)

var spellings = map[string]string{
	"Fix CVE 2026-1005.":                        "2026-1005",
	"cve_2026_1005.patch, CVE2026-1006":         "2026-1005 2026-1006",
	"CVE: 2026-1005":                            "2026-1005",
	"CVE\u20112026\u20111005":                   "2026-1005",
	"(CVE-2026-1006/1007)":                      "2026-1006 2026-1007",
	"CVE-2026-1006/31007/1008.":                 "2026-1006 2026-1008 2026-31007",
	"CVE-2025-9001/2026-1007/1009":              "2025-9001 2026-1007 2026-1009",
	"CVE-2026-1006/CVE-2026-1007":               "2026-1006 2026-1007",
	"CVE-2026-1006, -1007, 1008 and 1010":       "2026-1006 2026-1007 2026-1008 2026-1010",
	"CVE-2024-33601-33602-nscd.diff":            "2024-33601 2024-33602",
	"CVE-2023-{4911, 4527}":                     "2023-4527 2023-4911",
	"CVE-2017-1234[5-7].patch":                  "2017-12345 2017-12346 2017-12347",
	"CVE-2026-1006/0001-fix.patch":              "2026-1006",
	"CVE-2026-1006-0002.patch, CVE-2026-1006-2": "2026-1006",
	"CVE-2026-1006, 1034567":                    "2026-1006",
	"CVE-2026-1006, 2026-01-05":                 "2026-1006",
	"CVE-2026-XXXX, CVE-2026-123, 2026-1005":    "",
}

func TestSpellingsOfCVEs(t *testing.T) {
	for text, want := range spellings {
		require.Equal(t, want, strings.ReplaceAll(strings.Join(new(Log).findCVEs(text), " "), "CVE-", ""), text)
	}
}

func FuzzCVEs(f *testing.F) {
	for text := range spellings {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		ids := new(Log).findCVEs(text)
		require.LessOrEqual(t, len(ids), maxCVEs)
		requireCVEs(t, api.Fixes{CVEs: ids})
	})
}

func TestNamedAgain(t *testing.T) {
	const old, other = "CVE-2026-1001", "CVE-2026-1002"
	log := &Log{Version: "1-3", SourceVersion: "1-3", Entries: []Entry{
		{Version: "1-3", CVEs: []string{old, other}}, {Version: "1-2", CVEs: []string{old}}, {Version: "1-1"},
	}}
	for _, since := range []func(string) api.Fixes{log.DebFixes, log.RPMFixes} {
		fixes := since("1-2")
		require.Equal(t, []string{other, old}, fixes.CVEs)
		require.Equal(t, []string{old}, fixes.NamedAgain)
		require.Empty(t, since("1-1").NamedAgain)
		fixes.Add(since("1-1"))
		require.Empty(t, fixes.NamedAgain, "another machine lacks the fix")
	}

	log.Advise("1-2", &repomd.Advisory{Security: true, References: []string{other}})
	require.Equal(t, []string{other, old}, log.RPMFixes("1-2").NamedAgain)
	require.False(t, log.Advised("1-2"))
	log.Advise("1-3", &repomd.Advisory{Security: true, References: []string{old}})
	require.Equal(t, []string{other}, log.RPMFixes("1-2").NamedAgain, "an advisory says that the first fix was not enough")
	require.True(t, log.Advised("1-2"))
}

func TestFixAfterARevert(t *testing.T) {
	deb, rpm := &Log{Version: "1-5", SourceVersion: "1-5"}, &Log{Version: "1-5"}
	var text strings.Builder
	for _, e := range [][2]string{
		{"1-5", "* Repair the test of CVE-2026-1001."},
		{"1-4", "* Fix CVE-2026-1001."},
		{"1-3", "* Revert the fix for\n    CVE-2026-1001.\n  * Fix CVE-2026-1002."},
		{"1-2", "* Fix CVE-2026-1001."},
	} {
		text.WriteString("p (" + e[0] + ") stable; urgency=low\n\n  " + e[1] + "\n\n")
		rpm.Entries = append(rpm.Entries, rpm.rpmEntry(e[0], "  "+e[1]))
	}
	deb.readEntries(strings.NewReader(text.String()))
	want := []string{"CVE-2026-1001"}
	require.Equal(t, want, deb.Entries[2].Reverted)
	for _, since := range []func(string) api.Fixes{deb.DebFixes, rpm.RPMFixes} {
		require.Equal(t, want, since("1-2").NamedAgain)
		require.Equal(t, want, since("1-3").CVEs)
		require.Empty(t, since("1-3").NamedAgain)
		require.Equal(t, want, since("1-4").NamedAgain)
	}
}
