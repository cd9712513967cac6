package durable

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRewriteKeepsOwnerModeAndLink(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.yaml")
	require.NoError(t, WriteFile(file, []byte("old"), 0o640))
	if os.Geteuid() == 0 {
		require.NoError(t, os.Chown(file, 12, 34))
	}
	link := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink(file, link))
	var before, after syscall.Stat_t
	require.NoError(t, syscall.Stat(file, &before))

	require.NoError(t, Rewrite(link, []byte("new")))

	content, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, "new", string(content))
	require.NoError(t, syscall.Stat(file, &after))
	require.NotEqual(t, before.Ino, after.Ino, "a crash can cut a file that is written in place")
	require.Equal(t, []uint32{before.Uid, before.Gid, before.Mode}, []uint32{after.Uid, after.Gid, after.Mode})
}
