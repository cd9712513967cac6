package patches

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/policy"
)

const samplePolicy = `# Patch day
when: second Tuesday 2am–5am Europe/Berlin
to: [region:eu, "label:role=till"]
security: yes
except:
  - linux-image*
older-than: 3 days
keyring: vendor.gpg
wave: [label:ring=canary, 25%]
soak: 1d
per-label: {pair: 1}
withdraw-after: 6 months
`

func readSaved(t *testing.T, text string) (*policy.Policy, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "monthly.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	p, _, err := parsePolicy(file, wholePolicy, nil, io.Discard)
	return p, err
}

func TestPolicyIsReadAsPeopleSaveIt(t *testing.T) {
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(samplePolicy)
	require.NoError(t, err)
	for _, text := range []string{samplePolicy, "\ufeff" + strings.ReplaceAll(samplePolicy, "\n", "\r\n"), wide, "---\n" + strings.Replace(samplePolicy, "soak", "---\nsoak", 1)} {
		p, err := readSaved(t, text)
		require.NoError(t, err)
		require.Equal(t, "monthly second tue 02:00-05:00 Europe/Berlin", p.Name+" "+p.When.String())
		a := p.Approval
		require.Equal(t, "region:eu label:role=till", a.Machines.String())
		require.True(t, a.Rule.Security && a.ConfirmedOnly && p.Scan && a.Rule.Excludes("linux-image-amd64") && filepath.IsAbs(a.Keyrings[0]))
		require.Equal(t, []time.Duration{3 * 24 * time.Hour, 24 * time.Hour, 180 * 24 * time.Hour}, []time.Duration{a.Rule.OlderThan, time.Duration(p.Plan.Soak), p.WithdrawAfter})
		require.Equal(t, []api.Wave{{Labels: map[string]string{"ring": "canary"}}, {Percent: 25}}, p.Plan.Waves)
		require.Equal(t, map[string]int{"pair": 1}, p.Plan.PerLabel)
		require.Equal(t, 10, p.Plan.MaxFailurePercent, "the default of rollout create")
	}
}

func TestPolicyWithAMistakeIsRefused(t *testing.T) {
	const when = "when: daily\n"
	for text, want := range map[string]string{
		"":                              "does not say when",
		"when: now and then":            "is not understood",
		"when: [monday, friday]":        "expected one value",
		when + "waves: 10%":             "monthly.yaml:2: waves: this key is not known",
		when + "keys: /root/keys":       "this key is not known",
		when + "approve:\n  only: curl": "this key is not known",
		when + "to: []":                 "the value is missing",
		when + "window:":                "the value is missing",
		when + "only: ''":               "the value is missing",
		when + when:                     "is already set in line 1",
		when + "soak: soon":             "monthly.yaml:2: soak:",
		when + "name: a.b":              "cannot be the name of a policy",
		when + "only: '['":              "is not a pattern",
		when + "reboot: maybe":          "reboot policy",
		when + "check: command:true":    "cannot sign a check of the kind command",
	} {
		_, err := readSaved(t, text)
		require.ErrorContains(t, err, want, text)
		require.Equal(t, cli.ExitUsage, cli.ExitCode(err), text)
	}
}

func TestPolicyIsNeverInTheZoneOfItsComputer(t *testing.T) {
	t.Setenv("TZ", "America/Los_Angeles")
	for text, want := range map[string][]string{
		"when: second tuesday": {"second tuesday"},
		"when: fridays UTC\nwindow: 1am-2am UTC; sat 02:00-05:00": {"sat 02:00-05:00"},
		"when: daily 6am-9am\nfetch-window: [20:00-22:00]":        {"daily 6am-9am", "20:00-22:00"},
		"when: second tuesday +3 UTC":                             nil,
	} {
		file := filepath.Join(t.TempDir(), "monthly.yaml")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		p, withoutZone, err := parsePolicy(file, wholePolicy, nil, io.Discard)
		require.NoError(t, err)
		require.Equal(t, want, withoutZone)
		for _, w := range slices.Concat([]api.Window{p.When}, p.Plan.Windows, p.Plan.FetchWindows) {
			require.Equal(t, "UTC", w.Zone, text)
		}
	}
}

func TestHelpHasAValidPolicy(t *testing.T) {
	_, err := readSaved(t, strings.Split(runLong, "\n\n")[2])
	require.NoError(t, err)
	for _, name := range policyFlags {
		require.Contains(t, runLong, " "+name)
	}
}

func FuzzPolicy(f *testing.F) {
	f.Add(samplePolicy)
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "source-urls") { // it would read any file
			return
		}
		if p, err := readSaved(t, text); err == nil {
			require.NoError(t, p.When.Validate())
		}
	})
}
