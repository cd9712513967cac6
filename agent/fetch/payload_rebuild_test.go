package fetch

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/testing/tier"
)

// buildDeb returns the path of a package whose program changes little between versions.
func buildDeb(t *testing.T, version string) string {
	t.Helper()
	program := []byte(version)
	for random := rand.New(rand.NewPCG(1, 2)); len(program) < 300_000; {
		program = fmt.Appendln(program, random.IntN(5000))
	}
	root, deb := t.TempDir(), filepath.Join(t.TempDir(), "app.deb")
	control := "Package: app\nVersion: " + version + "\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n"
	require.NoError(t, os.Mkdir(filepath.Join(root, "DEBIAN"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(root, "DEBIAN", "control"), []byte(control), 0o644))
	require.NoError(t, os.WriteFile(filepath.Join(root, "program"), program, 0o644))
	out, err := exec.CommandContext(t.Context(), "dpkg-deb", "--root-owner-group", "-Zxz", "--build", root, deb).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return deb
}

// countCompressions returns a function that says how often xz has compressed since this call.
func countCompressions(t *testing.T) func() int {
	t.Helper()
	xz, err := exec.LookPath("xz")
	require.NoError(t, err)
	dir := t.TempDir()
	script := fmt.Sprintf("#!/bin/sh\ncase \" $* \" in *' -d'*|*' --decompress'*) ;; *) echo >>%s/starts;; esac\nexec %s \"$@\"\n", dir, xz)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "xz"), []byte(script), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return func() int {
		starts, _ := os.ReadFile(filepath.Join(dir, "starts")) // the first start creates the file
		return len(starts)
	}
}

// stoppedLate is a context that ends once the file at path exists. The rebuild itself does not notice that.
type stoppedLate struct {
	context.Context //nolint:containedctx // it is a context itself
	path            string
}

func (c stoppedLate) Err() error {
	if _, err := os.Stat(c.path); err == nil {
		return context.Canceled
	}
	return nil
}

func TestRebuildOfAPayloadContinues(t *testing.T) {
	tier.Programs(t, "dpkg-deb", "xz")
	old, next, path := buildDeb(t, "1"), buildDeb(t, "2"), filepath.Join(t.TempDir(), "delta")
	require.NoError(t, rebuild.MakeFiles(t.Context(), path, old, next, 1))
	read := func(path string) []byte {
		b, err := os.ReadFile(path)
		require.NoError(t, err)
		return b
	}
	base, want, patch := read(old), read(next), read(path)
	how := &api.Coding{Length: int64(len(want)), SHA256: deltaproto.SumOf(want), From: &api.CodingFrom{Length: int64(len(base))}}
	needs, err := rebuild.ReadNeeds(bytes.NewReader(patch), how.Length)
	require.NoError(t, err)
	require.Contains(t, needs.Programs, "xz")

	f := offlineFetcher(t)
	f.rebuilds.memory = func() (int64, bool) { return 0, false }
	pieces, result := filepath.Join(f.rebuilds.interrupted.dir, how.SHA256), f.payloads.path(how.SHA256)
	compressions := countCompressions(t)
	require.NoError(t, f.rebuildPayload(stoppedLate{t.Context(), result}, bytes.NewReader(base), bytes.NewReader(patch), how, needs))
	require.NoError(t, os.Remove(result))
	require.DirExists(t, pieces)
	first := compressions()

	require.NoError(t, f.rebuildPayload(t.Context(), bytes.NewReader(base), bytes.NewReader(patch), how, needs))
	require.Less(t, compressions()-first, first, "finished pieces are not compressed again")
	require.Equal(t, want, read(result))
	require.NoDirExists(t, pieces)
}

func TestAbandonedRebuildLeavesThePiecesOfARunningOne(t *testing.T) {
	f, c := offlineFetcher(t), api.Content{SHA256: strings.Repeat("a", 64)}
	var pieces string
	require.NoError(t, f.rebuilds.exclusively(t.Context(), rebuild.Needs{}, func() error {
		pieces = f.rebuilds.interrupted.begin(c)
		f.rebuilds.abandon(c)
		return nil
	}))
	require.DirExists(t, pieces)
	f.rebuilds.abandon(c)
	require.NoDirExists(t, pieces)
}
