package rollouts

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestEveryMachineEndsUpRight: what an operator has rolled out once also reaches machines that
// were off, were wiped, got the label later or lost the file. Nobody types a command for them.
func TestEveryMachineEndsUpRight(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	agents, start := m.Agents(n1, 12, "role=till")
	m.Run("agents", "label", "a12", "role=office")
	m.Publish("1.0.0", []byte("one"))

	agents["a1"].Kill() // off from before the rollout until after it
	agents["a2"].Kill() // revoked in the middle
	out := m.Run("rollout", "create", "app", "--version", "1.0.0", "--to", "label:role=till", "--wave", "25%", "--rollout-id", "r1", "--watch")
	require.Contains(t, out, "9 succeeded")
	require.Contains(t, out, "offline, and to follow when back: 2 machines")
	m.Run("agents", "revoke", "a2")
	require.Contains(t, m.Run("rollout", "show", "r1"), "1 cancelled")

	agents["a3"].Kill()
	require.NoError(t, os.RemoveAll(m.Path("a3"))) // wiped
	again := start("a3")
	<-again.Done
	require.Contains(t, m.Log("a3"), "redflag token create --replaces a3", "the error names the command")
	m.Run("agents", "revoke", "a3")
	start("a3")

	require.NoError(t, os.Remove(m.Path("a5", "artifacts", "app", "current", "app.bin")))
	m.Run("agents", "label", "a12", "role=till")

	agents["a4"].Kill()
	require.NoError(t, exec.CommandContext(t.Context(), "cp", "-a", m.Path("a4"), m.Path("clone")).Run())
	agents["a4"].Start()
	m.Start("clone", "agent", "--data-dir", m.Path("clone"), "--swarm-listen", "127.0.0.1:0")
	start("a1")

	for _, id := range []string{"a1", "a3", "a4", "a5", "a12"} {
		m.Eventually(id+" has the version", func() bool { return m.Has(id, "one") })
	}
	m.Eventually("the clone is reported", func() bool { return strings.Contains(m.Run("agents", "--select", "agent:a4"), "identity was copied") })
	health, _, _ := m.Try("health")
	require.Contains(t, health, "redflag agent reset-identity")
	m.Eventually("nobody differs", func() bool { return m.Run("agents", "--differing") == "No agents match." })
	require.Regexp(t, `app +1\.0\.0 +label:role=till +11 +11 +0 +0 +r1`, m.Run("desired"))
	require.Regexp(t, `app +1\.0\.0 +1\.0\.0 +r1`, m.Run("desired", "--agent", "a12"))
}

// TestARolloutGoesOnWithoutItsFirstMachine: the only machine of the first wave is off. Another one
// takes its place, and the rollout says so.
func TestARolloutGoesOnWithoutItsFirstMachine(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	_, start := m.Agents(n1, 2, "role=till")
	first := start("first", "--region", "us")
	m.AwaitIdle(3)
	m.Publish("1.0.0", []byte("one"))
	first.Kill()
	m.Run("rollout", "create", "app", "--version", "1.0.0", "--to", "all", "--wave", "1", "--region-order", "us", "--rollout-id", "r1")
	require.Contains(t, m.Run("rollout", "show", "r1"), "waiting for 1 agent of wave 1 of 2")
	m.Run("settings", "set", "rollout.offline_after=3s")
	m.Within(time.Minute, "the others have the version", func() bool { return m.Has("a1", "one") && m.Has("a2", "one") })
	m.Eventually("the rollout says whom it waits for", func() bool {
		return strings.Contains(m.Run("rollout", "show", "r1"), "offline, and to follow when back: 1 machine")
	})
	m.AwaitLog("n1", "rollout does not wait for offline agents")
}
