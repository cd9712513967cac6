package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/testing/tier"
)

// TestDocumentsBuildWhatThereIs tries the make and go commands from all pages in this checkout,
// as dry runs, because benchmarks take hours. The package e2e/manual runs the commands that build.
func TestDocumentsBuildWhatThereIs(t *testing.T) {
	t.Parallel()
	tier.CI(t, "has make and go list all packages several times")
	dryMake, dryGo := []string{"make", "--dry-run", "--old-file=sim-check"}, []string{"go", "list", "-find"} // even a dry run would run sim-check
	for path, text := range pages(t) {
		lines := append(codeLines(text), regexp.MustCompile("`(make|go test|go run) [^`]+`").FindAllString(text, -1)...)
		for _, line := range lines {
			for _, command := range words(strings.Join(strings.Fields(strings.Trim(line, "`")), " ")) {
				command = slices.DeleteFunc(command, func(w string) bool { return strings.Contains(w, "=") })
				dir := slices.IndexFunc(command, func(w string) bool { return strings.HasPrefix(w, "./") })
				switch {
				case len(command) > 1 && command[0] == "make":
					dryMake = append(dryMake, command[1:]...)
				case dir > 0 && command[0] == "go":
					dryGo = append(dryGo, command[dir])
					if i := slices.Index(command, "-run"); i > 0 && command[i+1] != "^$" {
						require.True(t, hasTest(t, command[dir], command[i+1]), "%s: %s finds no test", path, line)
					}
				}
			}
		}
	}
	for _, args := range [][]string{dryMake, dryGo} {
		require.Greater(t, len(args), 10)
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir = repository
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
}

// hasTest reports whether a pattern of go test -run matches a test in dir.
func hasTest(t *testing.T, dir, pattern string) bool {
	t.Helper()
	pattern, _, _ = strings.Cut(pattern, "/")
	files, err := filepath.Glob(filepath.Join(repository, dir, "*_test.go"))
	require.NoError(t, err)
	return slices.ContainsFunc(files, func(file string) bool {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		return slices.ContainsFunc(regexp.MustCompile(`Test\w+`).FindAllString(string(source), -1), regexp.MustCompile(pattern).MatchString)
	})
}

// Each line of the commented configuration files works without its comment sign.
func TestExampleConfigurations(t *testing.T) {
	for _, role := range []string{"agent", "node"} {
		text, err := os.ReadFile(filepath.Join(repository, "packaging", role+".yaml.example"))
		require.NoError(t, err)
		file := filepath.Join(t.TempDir(), "config.yaml")
		require.NoError(t, os.WriteFile(file, regexp.MustCompile(`(?m)^#\b`).ReplaceAll(text, nil), 0o600))
		cmd, _, err := newRoot().Find([]string{role})
		require.NoError(t, err)
		require.NoError(t, cmd.ParseFlags([]string{"--config", file}))
		require.NoError(t, cli.ApplyConfig(cmd))
		require.Equal(t, "eu-west", cmd.Flag("region").Value.String())
	}
}
