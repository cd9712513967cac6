package redflag

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The tests of this file find what CI would leave out. That would go unnoticed, because nothing fails.

func TestEveryStepOfCIRunsAndIsDocumented(t *testing.T) {
	script, page := contentOf(t, ".ci/run"), contentOf(t, "docs/testing.md")
	steps := regexp.MustCompile(`(?m)^step_([\w-]+)\(\)`).FindAllStringSubmatch(script, -1)
	require.NotEmpty(t, steps)
	for _, match := range steps {
		step := match[1]
		require.Regexp(t, `(?m)^  (.* \|\| )?(run|finish) `+step+`$`, script, "no tier runs the step")
		require.Contains(t, script, "["+step+"]=", "the step has no budget")
		require.Regexp(t, "(?m)^\\| [^|]*`"+step+"`", page, "docs/testing.md has no row for the step")
	}
}

func TestEveryPackageIsInOneListOfTheMakefile(t *testing.T) {
	ownTargets := []string{"./e2e/dashboard", "./e2e/manual", "./e2e/patching", "./e2e/platforms", "./e2e/simulation", "./e2e/soak"}
	listed := slices.Concat(testedPackages(t, makeList(t, "UNITS")...), makeList(t, "FULL"), makeList(t, "FULL_SLOW"), ownTargets)
	require.ElementsMatch(t, testedPackages(t, "./..."), listed, "UNITS has the packages outside e2e, and FULL those of e2e")
}

// The binary that e2e tests is not built with the race detector, so those packages are left out.
func TestEveryConcurrentPackageMeetsTheRaceDetector(t *testing.T) {
	startsGoroutine := regexp.MustCompile(`(?m)^\s+go [a-z]|\.Go\(`)
	units := testedPackages(t, makeList(t, "UNITS")...)
	listed := slices.Concat(makeList(t, "RACE"), makeList(t, "RACE_REST"), makeList(t, "RACE_RELEASE"))
	require.Subset(t, units, listed)
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(listed))), len(listed), "a package is listed twice")
	for _, dir := range units {
		for _, file := range filesLike(t, dir+"/*.go") {
			if startsGoroutine.MatchString(contentOf(t, file)) {
				require.Contains(t, listed, dir, "%s starts a goroutine: add its package to RACE or RACE_REST in the Makefile", file)
			}
		}
	}
}

// go test passes if a name matches no test. And one pattern serves all packages, so it must not match a test elsewhere.
func TestEveryGuardIsOneTest(t *testing.T) {
	packagesOf := map[string][]string{}
	testFunction := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	for _, file := range filesLike(t, "e2e/*/*_test.go") {
		for _, match := range testFunction.FindAllStringSubmatch(contentOf(t, file), -1) {
			packagesOf[match[1]] = append(packagesOf[match[1]], "./"+filepath.Dir(file))
		}
	}
	for line := range strings.Lines(contentOf(t, ".ci/guards")) {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		require.Len(t, fields, 2, "a line of .ci/guards has a package and a test")
		test, subtest, _ := strings.Cut(fields[1], "/")
		require.Equal(t, fields[:1], packagesOf[test], "the packages with the test %s", test)
		namesSubtest := func(file string) bool { // go test writes the spaces in a name as underscores
			return strings.Contains(strings.ReplaceAll(contentOf(t, file), " ", "_"), strconv.Quote(subtest))
		}
		require.True(t, subtest == "" || slices.ContainsFunc(filesLike(t, fields[0]+"/*_test.go"), namesSubtest), "there is no subtest %s", fields[1])
	}
}

// make test-tutorial would pass without typing anything if the reader had another name.
func TestManualHasAReaderOfTheTutorial(t *testing.T) {
	require.Contains(t, contentOf(t, "Makefile"), `'^TestManual$$/^tutorial$$'`)
	require.Contains(t, contentOf(t, "e2e/manual/manual_linux_test.go"), `{"tutorial", `)
}

// makeList returns the words of a variable of the Makefile.
func makeList(t *testing.T, name string) []string {
	t.Helper()
	makefile := strings.ReplaceAll(contentOf(t, "Makefile"), "\\\n", "")
	match := regexp.MustCompile(`(?m)^` + name + ` +:= (.*)`).FindStringSubmatch(makefile)
	require.NotNil(t, match, "the Makefile has no list %s", name)
	return strings.Fields(match[1])
}

// testedPackages returns the directories of the packages that match the patterns and have tests on Linux, such as ./api.
func testedPackages(t *testing.T, patterns ...string) []string {
	t.Helper()
	const format = "{{if or .TestGoFiles .XTestGoFiles}}.{{slice .ImportPath (len .Module.Path)}}{{end}}"
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"list", "-f", format}, patterns...)...)
	cmd.Env = append(cmd.Environ(), "GOOS=linux")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	require.NoError(t, err)
	return strings.Fields(string(out))
}

func filesLike(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	require.NoError(t, err)
	require.NotEmpty(t, files, pattern)
	return files
}

func contentOf(t *testing.T, file string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(content)
}
