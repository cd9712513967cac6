package rollouts

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestOrders: what is no install. A signed module runs and leaves its output, an
// agent hands in its diagnostics, and a machine reboots once and says that it is back.
func TestOrders(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	bootID, asked := m.Path("boot_id"), m.Path("asked")
	require.NoError(t, os.WriteFile(bootID, []byte("one"), 0o600))
	reboot := m.Path("reboot.sh")
	require.NoError(t, os.WriteFile(reboot, []byte("#!/bin/sh\necho >> "+asked+"\n"), 0o700))
	a1 := m.Agent("a1", "eu", n1, "--allow-reboot", "--reboot-command", reboot, "--boot-id-file", bootID)
	m.Agent("a2", "eu", n1)
	order := func(args ...string) harness.Rollout {
		t.Helper()
		var r harness.Rollout
		m.RunJSON(&r, append([]string{"agents"}, args...)...)
		return r
	}
	ends := func(r harness.Rollout, agent, state string) harness.Command {
		t.Helper()
		m.Eventually("command of "+agent+" ends", func() bool { return m.CommandOf(r, agent).State == state })
		return m.CommandOf(r, agent)
	}

	scripts := m.Path("scripts")
	require.NoError(t, os.MkdirAll(scripts, 0o700))
	require.NoError(t, os.WriteFile(scripts+"/run", []byte("#!/bin/sh\necho I ran as $REDFLAG_VERSION\n"), 0o700))
	require.NoError(t, exec.CommandContext(t.Context(), "tar", "-C", scripts, "-cf", m.Path("clean.tar"), "run").Run())
	m.Run("publish", m.Path("clean.tar"), "--name", "clean", "--version", "1", "--type", "exec")
	r := order("run", "clean", "--version", "1", "--to", "agent:a1")
	require.Contains(t, ends(r, "a1", "succeeded").Log.Stdout, "I ran as 1")
	require.NoFileExists(t, m.Path("a1", "artifacts", "clean", "current"))

	r = order("collect-logs", "--to", "agent:a1")
	require.Contains(t, ends(r, "a1", "succeeded").Log.Stdout, "readiness")
	m.Eventually("the diagnostics are in the log store", func() bool {
		return strings.Contains(m.Run("logs", "--correlation", r.CorrelationID), "diagnostics")
	})

	_, errOut, err := m.Try("agents", "reboot", "--to", "all", "--no-retry")
	require.Error(t, err, "it asks first")
	require.Contains(t, errOut, "Reboot 2 machines?")
	require.Contains(t, errOut, "pass --yes")
	r = order(harness.AllAtOnce("reboot", "--to", "all", "--no-retry", "--yes")...)
	require.Contains(t, ends(r, "a2", "kept_back").Failure.Message, "--allow-reboot")
	m.Eventually("the machine is asked", func() bool { b, _ := os.ReadFile(asked); return len(b) > 0 })
	a1.Kill()
	require.NoError(t, os.WriteFile(bootID, []byte("two"), 0o600))
	a1.Start()
	ends(r, "a1", "succeeded")
	b, err := os.ReadFile(asked)
	require.NoError(t, err)
	require.Equal(t, "\n", string(b), "once")
}
