//go:build linux

package cluster

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// TestRootRestoresForTheService: an administrator restores and recovers a node whose service
// has a user of its own. That user can then open everything.
func TestRootRestoresForTheService(t *testing.T) {
	tier.Root(t)
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Run("snapshot", "save", m.Path("redflag.snapshot"))
	n1.Stop()
	const service = 61234
	require.NoError(t, filepath.WalkDir(m.Path("n1"), func(path string, _ fs.DirEntry, err error) error {
		require.NoError(t, err)
		return os.Lchown(path, service, service)
	}))
	require.NoError(t, os.Remove(m.Path("n1", "lock")))
	for _, args := range [][]string{{"node", "recover"}, {"snapshot", "restore", m.Path("redflag.snapshot")}} {
		m.Run(append(args, "--data-dir", m.Path("n1"), "--yes")...)
		require.NoError(t, filepath.WalkDir(m.Path("n1"), func(path string, _ fs.DirEntry, err error) error {
			require.NoError(t, err)
			info, err := os.Lstat(path)
			require.NoError(t, err)
			require.EqualValues(t, service, info.Sys().(*syscall.Stat_t).Uid, "%s after %v", path, args)
			return nil
		}))
		kept, err := filepath.Glob(m.Path("n1", "cluster.before-*"))
		require.NoError(t, err)
		require.Len(t, kept, 1, "the state from before is there")
		require.DirExists(t, filepath.Join(kept[0], "state"))
		require.NoError(t, os.RemoveAll(kept[0]))
	}
	n1.Start()
}
