package consensus_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/consensus"
	"redflag/consensus/consensustest"
	"redflag/consensus/state"
	"redflag/internal/testing/testwait"
)

func TestLevelRisesOnlyAfterEachNodeHasSavedItsState(t *testing.T) {
	t.Parallel()
	const nodes, earlier = 3, state.Floor
	dir := t.TempDir()
	file := func(i int) string { return filepath.Join(dir, consensustest.Name(i)) }
	level := earlier
	var keepFree int64
	c := consensustest.NewCluster(t, nodes, consensustest.Signing, func(cfg *consensus.Config) {
		cfg.Level = level
		cfg.KeepFree = keepFree
		cfg.DowngradeFile = filepath.Join(dir, cfg.NodeID)
	})
	c.Enrol()
	await := func(what string, ok func() bool) {
		require.Eventually(t, ok, testwait.Patience, 10*time.Millisecond, what)
	}
	restart := func(i int) {
		c.Stop(i)
		c.Restart(i)
	}
	for i := range nodes {
		await("the node has announced", func() bool { return c.Node(i).State().LevelOfNode(consensustest.Name(i)) == earlier })
		require.NoFileExists(t, file(i), "a new cluster has no previous version")
	}

	level = earlier + 1
	restart(0)
	restart(1)
	keepFree = 1 << 60
	restart(2)
	await("the disk is too full", func() bool { return c.Node(2).DowngradeError() != nil })
	require.ErrorContains(t, c.Node(2).DowngradeError(), "free")

	keepFree = 0
	require.NoError(t, os.Mkdir(file(2), 0o700))
	restart(2)
	await("the file cannot be written, and the others have announced", func() bool {
		st := c.Node(2).State()
		return c.Node(2).DowngradeError() != nil && st.LevelOfNode("n0") == level && st.LevelOfNode("n1") == level
	})
	require.Equal(t, earlier, c.Node(2).State().Level())

	require.NoError(t, os.Remove(file(2)))
	for i := range nodes {
		await("the level rises", func() bool { return c.Node(i).State().Level() == level })
		require.NoError(t, c.Node(i).DowngradeError())
		restart(i)
	}
	c.WaitConverged()
	for i := range nodes {
		require.Equal(t, earlier, levelOfSnapshot(t, file(i)))
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, left, nodes)
}

func levelOfSnapshot(t *testing.T, file string) int {
	t.Helper()
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	saved, err := consensus.OpenSnapshot(bytes.NewReader(content), int64(len(content)), nil)
	require.NoError(t, err)
	m, err := state.Open(t.TempDir())
	require.NoError(t, err)
	require.NoError(t, m.Restore(saved.State()))
	require.NoError(t, m.Close())
	return m.Level()
}
