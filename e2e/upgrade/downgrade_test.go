//go:build linux

package upgrade

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/consensus/state"
	"redflag/e2e/compat"
	"redflag/e2e/harness"
)

// Nobody has made a backup before the upgrade, and at first the node cannot save its state either.
func TestNewestReleaseRestoresWhatAnUpgradedNodeHasSaved(t *testing.T) {
	t.Parallel()
	old := harness.ReleasedBinary(t, compat.Newest)
	m := harness.NewMesh(t)
	today := m.Bin
	m.Bin = old
	node := m.Found()
	m.Agent("a1", "eu", node)
	m.AwaitIdle(1)
	m.Publish("1.0.0", harness.Random(1, 1<<10))
	m.Run("settings", "set", "agent.upload_limit=7mbit", "events.node_after=1s")

	saved := m.Path("n1", "before-upgrade.snapshot")
	require.NoError(t, os.Mkdir(saved, 0o700))
	node.Stop()
	node.Bin = today
	node.Start()
	m.Eventually("an event tells of the failure", func() bool {
		out, _, _ := m.Try("events")
		return strings.Contains(out, "backup is critical")
	})
	health, _, _ := m.Try("health")
	require.Contains(t, health, "for a downgrade")

	require.NoError(t, os.Remove(saved))
	m.Eventually("the cluster uses the new level", func() bool { return levelOf(m) == state.Level })
	m.Run("settings", "set", "agent.upload_limit=9mbit")

	node.Stop()
	m.Run("snapshot", "restore", saved, "--data-dir", m.Path("n1"), "--yes")
	node.Bin = old
	node.Start()
	m.Retry("the old version runs again", "settings", "set", "poll.failing=400ms")
	require.Contains(t, m.Run("settings"), "7mbit")
	require.Equal(t, "succeeded", m.CommandOf(m.RollOut("--version", "1.0.0", "--to", "all"), "a1").State)
}
