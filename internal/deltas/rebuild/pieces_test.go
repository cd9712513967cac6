package rebuild_test

import (
	"archive/tar"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/deltas/rebuild"
)

// countXz counts how often xz compresses. It dies when it is started for the nth time, counted from 0.
func countXz(t *testing.T, n int) (starts func() int) {
	t.Helper()
	xz, err := exec.LookPath("xz")
	require.NoError(t, err)
	dir := t.TempDir()
	script := fmt.Sprintf(`#!/bin/sh
		PATH=/bin:/usr/bin
		i=0; until mkdir %s/start-$i 2>/dev/null; do i=$((i+1)); done
		[ $i != %d ] || kill -9 $$
		exec %s "$@"`, dir, n, xz)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "xz"), []byte(script), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return func() int {
		all, _ := filepath.Glob(filepath.Join(dir, "start-*"))
		return len(all)
	}
}

func TestRebuildContinuesWhereItWasInterrupted(t *testing.T) {
	const modules, jobs = 9, 10  // the last job is the block around the modules
	rebuild.SetAvailable(t, 100) // one job runs at a time
	old, _ := versions(t, 100_000)
	var archive bytes.Buffer
	files := tar.NewWriter(&archive)
	for code := range slices.Chunk(old[:modules*10_000], 10_000) {
		module := piped(t, code, "xz", "--check=crc32", "--lzma2=dict=1MiB", "-T2")
		require.NoError(t, files.WriteHeader(&tar.Header{Name: "module.ko.xz", Size: int64(len(module))}))
		_, err := files.Write(module)
		require.NoError(t, err)
	}
	require.NoError(t, files.Close())
	base, result := installed(old), piped(t, archive.Bytes(), "xz", "-6", "-T2")
	_, d := madeFrom(t, base, result, today)
	scratch, dir := filepath.Join(t.TempDir(), "scratch"), filepath.Join(t.TempDir(), "pieces")
	resume := func() error {
		var got bytes.Buffer
		err := rebuild.Resume(t.Context(), &got, base, int64(len(result)), bytes.NewReader(d), scratch, dir)
		require.True(t, err != nil || bytes.Equal(result, got.Bytes()))
		return err
	}
	kept := func() []string {
		paths, _ := filepath.Glob(filepath.Join(dir, "*"))
		return paths
	}

	starts := countXz(t, modules)
	require.ErrorIs(t, resume(), rebuild.ErrProgram)
	require.Len(t, kept(), modules)
	require.NoError(t, resume())
	require.Equal(t, jobs+1, starts(), "only the last job runs again")

	// What a power cut leaves.
	paths := kept()
	piece, err := os.ReadFile(paths[0])
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(paths[1], piece, 0o600))
	require.NoError(t, os.Truncate(paths[2], 0))
	piece[len(piece)/2]++
	require.NoError(t, os.WriteFile(paths[0], piece, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "temp-1"), piece, 0o600))
	require.NoError(t, resume())
	require.Equal(t, jobs+1+3, starts())
	require.Equal(t, paths, kept())

	full := filepath.Join(dir, "of-another-delta")
	require.NoError(t, os.Remove(paths[0]))
	require.NoError(t, os.WriteFile(full, make([]byte, 1<<20), 0o600))
	require.NoError(t, resume())
	require.ElementsMatch(t, append(paths[1:], full), kept(), "a full directory gets no more")
}

func TestStoredOfferCountsTheDiskForJobs(t *testing.T) {
	old, fresh := versions(t, 100_000)
	made, _ := madeFrom(t, installed(old), piped(t, fresh, "xz", "-6", "-T2"), today)
	stored := made.Needs
	stored.JobScratch, stored.LeastMemory = 0, 0
	require.Greater(t, made.Disk(), made.Scratch)
	require.GreaterOrEqual(t, stored.Disk(), made.Disk(), "or else a machine refuses the delta only after it has paid for it")
}

func TestProbeTriesTheCommandForBlocks(t *testing.T) {
	old, fresh := versions(t, 100_000)
	made, _ := madeFrom(t, installed(old), piped(t, fresh, "xz", "-6", "-T2"), today)
	require.NoError(t, rebuild.Check(t.Context(), made.Probes))

	countXz(t, 1) // the first start makes the fingerprint
	require.ErrorIs(t, rebuild.Check(t.Context(), made.Probes), rebuild.ErrProgram)
}
