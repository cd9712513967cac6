package durable_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/base/durable"
)

func TestLinkAsNew(t *testing.T) {
	old, dir := filepath.Join(t.TempDir(), "old"), t.TempDir()
	require.NoError(t, os.WriteFile(old, []byte("content"), 0o600))
	require.NoError(t, durable.LinkAsNew(old, filepath.Join(dir, "first")))
	require.True(t, durable.IsLinked(old))
	require.ErrorContains(t, durable.LinkAsNew(old, filepath.Join(dir, "second")), "another hard link")

	require.NoError(t, os.Remove(filepath.Join(dir, "first")))
	if os.Chown(dir, -1, os.Getegid()+1) != nil {
		return // only root may choose any group
	}
	require.NoError(t, os.Chmod(dir, 0o755|os.ModeSetgid))
	require.ErrorContains(t, durable.LinkAsNew(old, filepath.Join(dir, "third")), "group", "a new file gets the directory's group")
	require.NoFileExists(t, filepath.Join(dir, "third"))
}
