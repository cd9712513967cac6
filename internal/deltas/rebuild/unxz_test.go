package rebuild_test

import (
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/rebuild"
)

// Node and machine must arrive at the same base.
func TestFlatFormDoesNotDependOnTheProgram(t *testing.T) {
	old, fresh := versions(t, 100_000)
	module := piped(t, old, "xz", "--check=crc32", "--lzma2=dict=1MiB", "-T1")
	twice := slices.Concat(module, module)
	base := installed(module, twice)
	result := section(packageOf(t, fresh[:2000]))
	xz, err := exec.LookPath("xz")
	require.NoError(t, err)
	dir := t.TempDir()
	check := func(when string) {
		_, err := rebuild.Make(t.Context(), filepath.Join(dir, "delta"), base, result, roomy)
		require.NoError(t, err, when)
		d, err := os.ReadFile(filepath.Join(dir, "delta"))
		require.NoError(t, err)
		flatBase, _ := binary.Uvarint(d[len("RFR1"):])
		require.EqualValues(t, len(old)+len(twice), flatBase, when)
	}
	check("it works")

	t.Setenv("PATH", dir)
	check("it is missing")

	script := fmt.Sprintf("#!/bin/sh\n[ $1 = -d ] || exec %[1]s $*\n%[1]s -d | head -c 50000 && : >%[2]s/ran; kill -9 $$\n", xz, dir)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "xz"), []byte(script), 0o755))
	check("it is killed halfway")
	require.FileExists(t, filepath.Join(dir, "ran"))
}
