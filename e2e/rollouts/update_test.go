package rollouts

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/tier"
)

// TestAgentUpdatesItself brings an agent to a newer build of itself, and then to
// one that polls when it is tried and ends at once when it is started: the
// machine goes back to the build before, and says so.
func TestAgentUpdatesItself(t *testing.T) {
	t.Parallel()
	tier.CI(t, "links another binary")
	m := harness.NewMesh(t)
	newer := harness.Build(t, "redflag/cmd/redflag", "-X main.version=9.9.9")
	n1 := m.Found()
	agent := m.Agent("a1", "eu", n1)
	runs := func(version string) bool {
		var a harness.AgentView
		m.RunJSON(&a, "agents", "show", "a1")
		return a.Presence != nil && a.Presence.Version == version
	}

	m.Run("publish", newer, "--name", "redflag", "--version", "9.9.9", "--type", "self", "--zstd", "0")
	var r harness.Rollout
	m.Retry("the agent is enrolled", "agents", "update", "--version", "9.9.9", "--to", "agent:a1", "--rollout-id", "u1")
	r.ID = "u1"
	m.Eventually("the update ends", func() bool { return m.CommandOf(r, "a1").State == "succeeded" })
	m.Eventually("the newer build polls", func() bool { return runs("9.9.9") })
	require.Contains(t, m.Run("agents", "show", "a1"), "started by")

	broken := "#!/bin/sh\ncase \"$*\" in *prove*) exec " + newer + " \"$@\" ;; esac\nexit 7\n"
	require.NoError(t, os.WriteFile(m.Path("broken"), []byte(broken), 0o755))
	m.Run("publish", m.Path("broken"), "--name", "redflag", "--version", "10.0.0", "--type", "self", "--deltas", "0")
	m.Run("agents", "update", "--version", "10.0.0", "--to", "agent:a1", "--rollout-id", "u2", "--no-retry")
	r.ID = "u2"
	starts := 0
	m.Eventually("the broken build is taken back", func() bool {
		select {
		case <-agent.Done: // restart the agent, as a service manager does
			agent.Start()
			starts++
		default:
		}
		return m.CommandOf(r, "a1").State == "rolled_back"
	})
	require.Positive(t, starts, "the broken build was started")
	m.Eventually("the build before polls again", func() bool { return runs("9.9.9") })
	require.Contains(t, m.CommandOf(r, "a1").Failure.Message, "not started")
}
