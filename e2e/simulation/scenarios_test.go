package simulation

import (
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
)

func TestMain(m *testing.M) {
	if flag.Parse(); flag.NArg() > 0 {
		panic("an agent has started this test as its helper process, so the simulated machine lacks something")
	}
	if err := os.Setenv("TZ", "UTC"); err != nil { // the scenarios type times without a zone
		panic(err)
	}
	simtest.Quickly()
	os.Exit(m.Run())
}

// quickScenarios are those that make test plays: waves, a pause, a rollback, a late machine and patch sets.
var quickScenarios = []string{
	"resume-accepts-the-wave", "pause-stops-a-download", "rollback-after-all-failed", "new-machine-gets-next-version", "patch-sets-add-up",
}

// TestScenarios plays the files in testdata. The flag -rewrite writes their output again.
func TestScenarios(t *testing.T) {
	for _, name := range quickScenarios {
		require.FileExists(t, filepath.Join("testdata", name+".txt"))
	}
	playFiles(t, "testdata/*.txt")
}

func TestLongScenarios(t *testing.T) {
	tier.Release(t, "simulates days to months")
	playFiles(t, "testdata/long/*.txt")
}

func playFiles(t *testing.T, pattern string) {
	t.Helper()
	files := must(filepath.Glob(pattern))
	require.NotEmpty(t, files)
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		t.Run(name, func(t *testing.T) {
			if !slices.Contains(quickScenarios, name) {
				tier.CI(t, "is one of many scenarios")
			}
			for _, b := range playFile(t, file) {
				require.True(t, b.known(), "%s\n%s", b, rules[b.rule])
			}
		})
	}
}

// TestBrokenRulesAreBroken keeps the list of broken rules true.
func TestBrokenRulesAreBroken(t *testing.T) {
	for _, r := range broken {
		t.Run(string(r), func(t *testing.T) {
			file := filepath.Join("testdata", "broken", strings.ReplaceAll(string(r), " ", "-")+".txt")
			shown := slices.ContainsFunc(playFile(t, file), func(b breach) bool { return b.rule == r })
			require.True(t, shown, "%s holds: take it off the list, and move %s to the other scenarios", r, file)
		})
	}
}

// playFile plays a scenario file, compares its output, and returns its breaches.
func playFile(t *testing.T, file string) (all []breach) {
	t.Helper()
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		s, printed := newStory(f), map[string]bool{}
		datadriven.RunTest(f.T, file, func(t *testing.T, block *datadriven.TestData) string {
			t.Helper()
			first := []string{block.Cmd}
			for _, arg := range block.CmdArgs {
				first = append(first, arg.String())
			}
			var out strings.Builder
			for step := range strings.Lines(strings.Join(first, " ") + "\n" + block.Input) {
				step, quiet := strings.CutSuffix(strings.TrimSpace(step), " >/dev/null")
				output, err := s.play(step)
				require.NoError(t, err, "%s: %s", block.Pos, step)
				if !quiet || strings.Contains(output, simtest.FailureMark) {
					out.WriteString(steady(output))
				}
			}
			all = s.breaches()
			fresh := map[string]bool{}
			for _, b := range all {
				if line := "BREACH of " + string(b.rule) + "\n"; !printed[line] {
					printed[line], fresh[line] = true, true
					t.Log(b)
				}
			}
			return out.String() + strings.Join(slices.Sorted(maps.Keys(fresh)), "")
		})
	})
	return all
}
