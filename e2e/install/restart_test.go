//go:build linux

package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// TestOwnProgramIsRestarted runs the unit of examples/service under the real systemd, with an agent in its sandbox.
func TestOwnProgramIsRestarted(t *testing.T) {
	t.Parallel()
	r := harness.BootPrivateRoot(t, harness.AgentPackage(t, harness.Binary(t), "1.0"))
	unit, err := os.ReadFile(filepath.Join(harness.Repository, "examples/service/clock.service"))
	require.NoError(t, err)
	r.Write("/etc/systemd/system/clock.service", string(unit), 0o644)
	r.Must("rm -r /etc/systemd/system/redflag-agent.service.d && systemctl daemon-reload && systemctl restart systemd-journald redflag-agent")
	publish := func(version, script string, flags ...string) string {
		path := filepath.Join(t.TempDir(), "clock")
		require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o755))
		return r.Publish(path, "clock", version, append(flags, "--check", "unit:clock.service")...)
	}
	shown := func(version string) string {
		id := "clock-" + version
		r.WantState("succeeded", r.RollOut("clock", version, "--rollout-id", id))
		var c api.Command
		r.RunJSON(&c, "commands", "show", id+":"+r.Agent)
		return c.Log.Stdout
	}
	running := func() string {
		return r.Must(`tr '\0' ' ' </proc/$(systemctl show --property=MainPID --value clock.service)/cmdline`)
	}

	publish("1", "exec sleep 1001", "--restart", "clock")
	r.Succeeds("clock", "1")
	require.Equal(t, "sleep 1001", strings.TrimSpace(running()))

	publish("2", "echo no time zone; exit 1", "--restart", "clock.service")
	crashed := r.RollOut("clock", "2")
	r.WantState("rolled_back", crashed)
	require.Contains(t, crashed.Failure.Message, "clock.service did not keep running")
	require.Regexp(t, "(?s)last lines of clock.service:.*no time zone", crashed.Failure.Message)
	require.Equal(t, "sleep 1001", strings.TrimSpace(running()))

	require.Contains(t, publish("3", "exec sleep 1003"), "its check sees only the old process")
	require.Contains(t, shown("3"), "has seen only the process from before the install")
	require.Equal(t, "sleep 1001", strings.TrimSpace(running()))

	publish("4", "exec sleep 1004", "--restart", "clock.service")
	require.Equal(t, "restarted clock.service\n", shown("4"))
	require.Equal(t, "sleep 1004", strings.TrimSpace(running()))

	back := r.Finish("rollout", "create", "clock", "--rollback", "--to", "agent:"+r.Agent)
	r.WantState("succeeded", r.CommandOf(back, r.Agent))
	require.Equal(t, "sleep 1003", strings.TrimSpace(running()), "the version that is undone names the service")

	publish("5", "exec sleep 1005", "--restart", "mistyped.service")
	mistyped := r.RollOut("clock", "5")
	r.WantState("rolled_back", mistyped)
	require.Contains(t, mistyped.Failure.Message, "mistyped.service not found")
}
