package nodes

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// An agent continues with the file of an older version.
func TestLastPollFormat(t *testing.T) {
	golden, err := os.ReadFile("testdata/learnt.json")
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, FileLearnt), golden, 0o600))
	l, err := LoadLastPoll(dir)
	require.NoError(t, err)
	require.Equal(t, "n1", l.Nodes[0].ID)
	require.NoError(t, l.Save(dir))
	got, err := os.ReadFile(filepath.Join(dir, FileLastPoll))
	require.NoError(t, err)
	require.Equal(t, string(golden), string(got))
}
