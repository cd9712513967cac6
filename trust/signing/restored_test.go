package signing_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/trust/signing"
)

func TestOnlyARenewalSkipsVersions(t *testing.T) {
	now := time.Now()
	r := initKeys(t, t.TempDir(), now)
	require.ErrorContains(t, r.SkipTo(now.Add(48*time.Hour).UnixMilli(), now), "restored on")
	require.NoError(t, r.SkipTo(now.UnixMilli(), now))
	requireVersions(t, r, add(t, r, "1"), 2, "1")
	renewed, err := r.RenewTargets(signing.Staged{}, now)
	require.NoError(t, err)
	requireVersions(t, r, renewed.Targets, now.UnixMilli(), "1")
}

func TestSignersKeepEveryRoot(t *testing.T) {
	dir := t.TempDir()
	r := initKeys(t, dir, time.Now())
	var roots [][]byte
	for range 3 {
		root, err := r.ChangeRoot(signing.RootChange{}, time.Now())
		require.NoError(t, err)
		require.NoError(t, r.CommitRoot(root))
		roots = append(roots, root)
	}
	require.NoError(t, os.Remove(filepath.Join(dir, "2.root.json"))) // released versions did not keep it
	_, err := r.RootsAfter(1)
	require.ErrorContains(t, err, "lost version 2 of the root")
	require.Error(t, r.KeepRoots(func(int64) ([]byte, error) { return roots[2], nil }), "that is not the second root")
	require.NoError(t, r.KeepRoots(func(version int64) ([]byte, error) { return roots[version-2], nil }))
	kept, err := r.RootsAfter(1)
	require.NoError(t, err)
	require.Equal(t, roots, kept)
}
