package rpm

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/patchset"
	"redflag/api"
)

// recordedRuns returns the output of real upgrades, by the package manager and the packages that it was given.
func recordedRuns(tb testing.TB) map[[2]string]string {
	tb.Helper()
	runs := map[[2]string]string{}
	for _, manager := range []string{"dnf4", "dnf5", "zypper-classic", "zypper-single"} {
		text, err := os.ReadFile(filepath.Join("testdata", manager+".txt"))
		require.NoError(tb, err)
		for _, run := range strings.Split(string(text), "### ")[1:] {
			packages, output, _ := strings.Cut(run, "\n")
			runs[[2]string{manager, packages}] = output
		}
	}
	return runs
}

func TestOutputNamesWhatHasFailed(t *testing.T) {
	want := map[string]map[string]string{
		"clash good": {"clash": "/opt/good .*conflicts", "good": "/opt/good .*conflicts"},
		"taker good": {"taker": "/opt/held .*conflicts .* holder"},
		"big good":   {"big": "needs 3MB more space on the /opt/small filesystem"},
		"pre warn":   {"pre": `pre words; %prein\(`},
		"oldpre":     {"oldpre": `^old preun words; %preun\(`},
		"good post-x trans lua oldun": {
			"post-x": `^post words one; post words two; %post\(.* exit status 3$`, "trans": "dracut: No space left on device; .*%posttrans",
			"lua": "lua words", "oldun": "old postun words", "trig": "trig words",
		},
	}
	for run, output := range recordedRuns(t) {
		found := faultsIn(output)
		require.Len(t, found, len(want[run[1]]), "%s: %v", run, found)
		for _, f := range found {
			require.Contains(t, want[run[1]], f.Name, run)
			require.Regexp(t, want[run[1]][f.Name], f.Reason, run)
			require.Equal(t, strings.Contains(f.Reason, "words") || f.Name == "trans", f.Script, "%s: %v", run, f)
		}
	}
}

func TestVersionStaysUnfinishedUntilItsScriptsSucceed(t *testing.T) {
	dir := t.TempDir()
	of := &patchset.Job{Set: &api.PatchSet{}, File: filepath.Join(dir, "set"), Scripts: filepath.Join(dir, "scripts"), Ahead: true}
	kernel := api.PackageChange{Name: "kernel", Arch: "noarch", Installed: "1-1", Version: "2-1"}
	openssl := api.PackageChange{Name: "openssl", Arch: "noarch", Installed: "1-1", Version: "2-1"}
	installed := Packages{"kernel.noarch": {"1-1", "2-1"}, "openssl.noarch": {"2-1"}}
	unfinishedAfter := func(plan patchset.Plan, output string, succeeded bool) string {
		require.NoError(t, of.Keep(&plan))
		_, err := blame(of, output, succeeded, func() (Packages, error) { return installed, nil })
		require.NoError(t, err)
		unfinished, err := readUnfinished(of.Scripts)
		require.NoError(t, err)
		return patchset.Names(unfinished)
	}
	both := patchset.Plan{Changes: []api.PackageChange{kernel, openssl}}
	require.Empty(t, unfinishedAfter(both, "warning: /etc/a created as /etc/a.rpmnew\nerror: kernel-2-1.noarch: install failed\n", true))
	require.Equal(t, "kernel 2-1", unfinishedAfter(both, "warning: %post(kernel-2-1.noarch) scriptlet failed, exit status 1\n", true))
	require.Equal(t, "kernel 2-1", unfinishedAfter(patchset.Plan{Changes: both.Changes[1:]}, "", true))
	require.Empty(t, unfinishedAfter(patchset.Plan{Repeats: both.Changes[:1]}, "", true))

	const step = "(2/2) Installing: openssl-2-1.noarch [..done]\n"
	require.Empty(t, unfinishedAfter(both, step+"warning: %transfiletriggerin(man-db-1-1.noarch) scriptlet failed, signal 9\n", true))
	require.Equal(t, "openssl 2-1", unfinishedAfter(both, step+"warning: %triggerin(vpn-1-1.noarch) scriptlet failed, signal 9\n", true))
	require.Empty(t, unfinishedAfter(both, "", true))

	installed["kernel.noarch"] = []string{"1-1"}
	require.Equal(t, "openssl 2-1", unfinishedAfter(both, "Killed\n", false), "rpm has not got to the kernel")
}

func TestTriggerIsBlamedOnThePackageThatFiredIt(t *testing.T) {
	changes := []api.PackageChange{{Name: "good"}, {Name: "lua"}, {Name: "oldun"}}
	var traced int
	for run, output := range recordedRuns(t) {
		for _, f := range traceTriggers(faultsIn(output), changes) {
			if strings.Contains(f.Reason, "%triggerin(trig-") {
				require.Equal(t, "good", f.Name, run)
				traced++
			}
		}
	}
	require.Equal(t, 4, traced)
}

// Whatever a script prints, the faults fit into a report.
func FuzzFaults(f *testing.F) {
	for _, output := range recordedRuns(f) {
		f.Add(output)
	}
	f.Fuzz(func(t *testing.T, output string) {
		found := faultsIn(output)
		require.LessOrEqual(t, len(found), patchset.MaxFaults)
		for _, fault := range found {
			require.NotEmpty(t, fault.Name)
			require.NotContains(t, fault.Reason, "\n")
			require.Less(t, len(fault.Reason), 1000)
		}
	})
}
