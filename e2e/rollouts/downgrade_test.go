package rollouts

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestOlderVersionIsRefused: a command to install what is older than what runs
// is refused; going back is what rollback is for.
func TestOlderVersionIsRefused(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	a := m.Agent("a1", "eu", n1)
	first, second := harness.Random(1, 100<<10), harness.Random(2, 100<<10)
	m.Publish("1.0.0", first)
	m.Publish("2.0.0", second)
	m.Eventually("the agent is there", func() bool { return strings.Contains(m.Run("agents"), "a1") })
	m.RollOut("--version", "1.0.0", "--to", "all")
	update := m.RollOut("--version", "2.0.0", "--to", "all")

	r := m.RollOut("--version", "1.0.0", "--to", "all")
	c := m.CommandOf(r, "a1")
	require.Equal(t, "failed", c.State)
	require.Equal(t, "downgrade", c.Failure.Class)
	require.Equal(t, string(second), m.Installed("a1"))

	r = m.Finish("rollout", "rollback", update.ID)
	require.Equal(t, 1, r.Counts["succeeded"]+r.Counts["rolled_back"])
	require.Equal(t, string(first), m.Installed("a1"))

	a.Kill()
	a.Start()
	m.Eventually("the agent is back after kill -9 without its token", func() bool {
		return strings.Count(m.Log("a1"), "agent started") == 2 && strings.Contains(m.Run("agents", "a1", "--json"), `"version": "1.0.0"`)
	})
	require.Zero(t, a.Stop())
	require.Zero(t, m.First.Stop())
}
