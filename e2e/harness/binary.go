package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// Binary returns the path of redflag: REDFLAG_BINARY, or else a build of this checkout. It keeps the test out of make test.
func Binary(t *testing.T) string {
	t.Helper()
	tier.CI(t, "starts real processes")
	return binaryPath(t)
}

func binaryPath(t *testing.T) string {
	t.Helper()
	if bin := os.Getenv("REDFLAG_BINARY"); bin != "" {
		_, err := os.Stat(bin) // makes go test ignore cached results when the binary changes
		require.NoError(t, err)
		return bin
	}
	return Build(t, "redflag/cmd/redflag")
}

// ReleasedBinary returns the path of the binary of a released version, or skips the test.
func ReleasedBinary(t *testing.T, version string) string {
	t.Helper()
	tier.CI(t, "needs the binary of a released version")
	path, err := filepath.Abs(filepath.Join(Repository, "bin", "releases", "redflag-"+version))
	require.NoError(t, err)
	if _, err := os.Stat(path); err != nil {
		tier.Missing(t, "needs the binary of "+version+": make old-binaries")
	}
	return path
}

// built caches the paths of the programs that Build has made, keyed by Build's arguments.
var built struct {
	sync.Mutex
	paths map[string]string
}

// Build returns the path of a program of this module, linked with the extra ldflags. All tests of a
// package share one build.
func Build(t *testing.T, pkg string, ldflags ...string) string {
	t.Helper()
	built.Lock()
	defer built.Unlock()
	flags := strings.Join(append([]string{"-ldflags=-s -w"}, ldflags...), " ")
	if path, ok := built.paths[pkg+flags]; ok {
		return path
	}
	path := filepath.Join(lastingDir(t), filepath.Base(pkg))
	goCommand(t, "build", flags, "-o", path, pkg)
	// go test reuses a cached result until a file that the test has accessed changes.
	for dir := range strings.Lines(goCommand(t, "list", "-deps", "-f", "{{if and .Module .Module.Main}}{{.Dir}}{{end}}", pkg)) {
		_, err := os.ReadDir(strings.TrimSpace(dir))
		require.NoError(t, err)
	}
	if built.paths == nil {
		built.paths = map[string]string{}
	}
	built.paths[pkg+flags] = path
	return path
}

// goCommand runs go with the same flags as make build, to reuse its results from the build cache.
func goCommand(t *testing.T, verb string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", append([]string{verb, "-trimpath", "-gcflags=all=-dwarf=false"}, args...)...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	var problems strings.Builder
	cmd.Stderr = &problems
	out, err := cmd.Output()
	require.NoError(t, err, "go %s: %s", verb, &problems)
	return string(out)
}
