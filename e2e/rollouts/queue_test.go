package rollouts

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestUnknownKindIsReportedUnsupported: a node that is newer than an agent may
// send it a kind of command that it does not know. The agent says so.
func TestUnknownKindIsReportedUnsupported(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Agent("a1", "eu", m.Found())
	m.AwaitIdle(1)
	_, errOut, err := m.Try("rollout", "create", "--kind", "teleport", "--to", "all")
	require.Error(t, err)
	require.Contains(t, errOut, "teleport")

	r := m.Finish("rollout", "create", "--kind", "teleport", "--allow-unknown-kind", "--to", "all")
	c := m.CommandOf(r, "a1")
	require.Equal(t, "failed", c.State)
	require.Equal(t, "unsupported", c.Failure.Class)
	require.Contains(t, c.Failure.Message, "teleport")
}

// TestCancelReachesRunningAgent: an operator's cancel stops an agent in the
// middle of a download, and the agent confirms it. The repeat then succeeds.
func TestCancelReachesRunningAgent(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Agent("a1", "eu", m.Found())
	m.AwaitIdle(1)
	m.Publish("1.0.0", harness.Random(1, 4<<20))
	m.Run("settings", "set", "node.upload_limit=256kbit") // two minutes for the payload

	var r harness.Rollout
	m.RunJSON(&r, "rollout", "create", "app", "--version", "1.0.0", "--to", "all")
	id := r.ID + ":a1"
	m.Eventually("the agent downloads", func() bool {
		return strings.Contains(m.Run("commands", "show", id), "downloading")
	})
	require.Contains(t, m.Run("commands", "cancel", id), "request to stop")
	m.Eventually("the agent confirms", func() bool { return m.CommandOf(r, "a1").State == "cancelled" })
	shown := m.Run("commands", "show", id)
	for _, step := range []string{"created", "sent", "started", "cancel requested", "cancelled", "step downloading"} {
		require.Contains(t, shown, step)
	}
	m.AwaitLog("a1", "command cancelled")

	m.Run("settings", "unset", "node.upload_limit")
	var again harness.Rollout
	m.RunJSON(&again, "commands", "retry", id)
	m.Eventually("the repeat succeeds", func() bool { return m.CommandOf(again, "a1").State == "succeeded" })
	require.Equal(t, string(harness.Random(1, 4<<20)), m.Installed("a1"))
	require.Contains(t, m.Run("commands", "show", again.ID+":a1"), id, "it names what it repeats")
}
