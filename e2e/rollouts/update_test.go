package rollouts

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestAgentUpdatesItself brings an agent to a newer build of itself, and then to
// one that polls when it is tried and ends at once when it is started: the
// machine goes back to the build before, and says so.
func TestAgentUpdatesItself(t *testing.T) {
	t.Parallel()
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
	require.Empty(t, m.AgentView("a1").Presence.Copies, "the new binary has polled beside the old one")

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

// TestAgentUpdateStaysAssigned enrols machines after an update. Only those that run an earlier binary change.
func TestAgentUpdateStaysAssigned(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	own := m.Bin
	newer := harness.Build(t, "redflag/cmd/redflag", "-X main.version=9.9.9")
	n1 := m.Found()
	enrol := func(id, binary string, flags ...string) *harness.Proc {
		m.Bin = binary
		agent := m.Agent(id, "eu", n1, flags...)
		m.Bin = own
		m.Retry(id+" is enrolled", "agents", "show", id)
		return agent
	}
	awaitDesired := func(id, want string) {
		m.Eventually(id+": "+want, func() bool { return strings.Contains(m.Run("desired", "--agent", id), want) })
	}
	awaitFollowUp := func(id, want string) {
		m.Eventually("the follow-up of "+id+" ends", func() bool {
			return strings.Contains(m.Run("commands", "--agent", id, "--state", want, "--json"), `"kind": "update_agent"`)
		})
	}
	pc := []string{"--label", "hardware=pc"}
	enrol("first", own, pc...)
	require.NoError(t, os.WriteFile(m.Path("next"), append(harness.Must(os.ReadFile(own)), 0), 0o755))
	m.Run("publish", m.Path("next"), "--name", "redflag", "--version", "9.0.0", "--type", "self", "--zstd", "0", "--hardware", "pc")
	update := m.Finish("agents", "update", "--version", "9.0.0", "--to", "all")
	require.Equal(t, 1, update.Counts["succeeded"], m.Log("first"))

	older := enrol("older", own, pc...)
	enrol("newer", newer, pc...)
	enrol("other", own)
	awaitFollowUp("older", "succeeded")
	awaitDesired("newer", "not needed: the machine runs the agent 9.9.9")
	awaitDesired("other", "not needed: the binary is for other machines")
	for _, id := range []string{"newer", "other"} {
		require.NotContains(t, m.Run("commands", "--agent", id, "--json"), "update_agent")
	}

	t.Log("a package upgrades the agent while its follow-up waits")
	require.NoError(t, os.MkdirAll(m.Path("held", "holds"), 0o700))
	m.Run("agent", "hold", "--for", "1h", "--data-dir", m.Path("held"))
	held := enrol("held", own, pc...)
	m.AwaitLog("held", "signature verified")
	held.Stop()
	m.Run("agent", "hold", "--release", "--data-dir", m.Path("held"))
	held.Bin = newer
	held.Start()
	awaitFollowUp("held", "succeeded")
	awaitDesired("held", "not needed: the machine runs the agent 9.9.9")

	t.Log("a rollback leaves an agent that a package has brought since")
	older.Stop()
	older.Bin = newer
	older.Start()
	back := m.Finish("rollout", "rollback", update.ID)
	require.Equal(t, map[string]int{"succeeded": 1, "failed": 1}, back.Counts)
	require.Contains(t, m.CommandOf(back, "older").Failure.Message, "something else has installed")
	require.NotContains(t, m.Run("desired", "--agent", "first"), "9.0.0")

	t.Log("an earlier binary is published under a higher number")
	m.Run("publish", own, "--name", "renamed", "--version", "10.0.0", "--type", "self", "--zstd", "0")
	m.Run("agents", "label", "first", "ring=canary")
	m.Finish("agents", "update", "--artifact", "renamed", "--version", "10.0.0", "--to", "label:ring=canary")
	m.Run("agents", "label", "newer", "ring=canary")
	awaitDesired("newer", "to install it anyway")
}
