//go:build linux

package patching

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// deferral returns the summary of the open event about deferred reboots, or "".
func (s *shop) deferral() string {
	var open []api.FleetEvent
	s.RunJSON(&open, "events")
	if i := slices.IndexFunc(open, func(e api.FleetEvent) bool { return e.Kind == api.EventRebootDeferred }); i >= 0 {
		return open[i].Summary
	}
	return ""
}

// awaitDeferral waits until the event, the condition of the canary and the status give a reason.
func (s *shop) awaitDeferral(reason string) {
	s.t.Helper()
	s.Eventually("the event opens", func() bool { return s.deferral() != "" })
	require.Contains(s.t, s.deferral(), reason)
	var agent api.Agent
	s.Eventually("the canary needs a restart", func() bool {
		s.RunJSON(&agent, "agents", "show", "canary")
		return agent.Condition.Code == api.ConditionNeedsRestart && strings.Contains(agent.Condition.Cause, reason)
	})
	status, _, _ := s.Try("status")
	require.Equal(s.t, 1, strings.Count(strings.Join(strings.Fields(status), " "), reason), status)
}

// orderReboot starts a rollout with the default waves.
func (s *shop) orderReboot(to string, flags ...string) {
	s.t.Helper()
	s.RunJSON(&s.rollout, append([]string{"agents", "reboot", "--to", to, "--yes"}, flags...)...)
}

func hasRebooted(r *harness.PrivateRoot) bool { return r.Must("cat /boot-id") != "1" }

func rebootWouldEndService(t *testing.T) {
	t.Helper()
	s := newShop(t)
	s.have("app", daemon("app", "exec sleep 1d"))
	s.canary.Must("set -e\n" + addUnit("vault", "ExecStart=/bin/sleep 1d") + addUnit("asked", "ExecStart=/bin/sleep 1d") + `
printf '[Socket]\nListenStream=/run/asked.sock\n[Install]\nWantedBy=test.target\n' >/etc/systemd/system/asked.socket
systemctl enable --now asked.socket; systemctl start vault asked systemd-journald; systemd-run sleep 1d`)
	useDocker(t, s.canary)
	s.canary.Must("set -e\n" + runContainer("till", "no", "exec busybox sleep 1d") + runContainer("db", "always", "exec busybox sleep 1d") +
		runContainer("job", "no --rm", "exec busybox sleep 1d"))
	s.offer(daemon("app", "exec sleep 1d"))
	preview := s.rollOut("1s", "--reboot", "always")
	require.Contains(t, preview, "on canary: vault.service is running but not enabled")
	s.awaitEnd(api.RolloutDone)
	s.canary.WantState("succeeded", s.command())
	require.Equal(t, []any{"2.0", false}, []any{version(s.canary, "app"), hasRebooted(s.canary)})
	s.awaitDeferral("vault.service is running")
	require.Regexp(t, `because vault[^(]*\(stop it, or run: systemctl enable vault.service\), and container till[^(]*\([^)]*\)$`, s.deferral())

	s.canary.Must("docker update --restart unless-stopped till; systemctl enable vault")
	s.Eventually("the reasons go without a command", func() bool { return s.deferral() == "" })
}

func rebootWouldAskForPassphrase(t *testing.T) {
	t.Helper()
	s := newShop(t)
	other := s.boot("other")
	s.canary.Must("rm -f /.dockerenv /run/systemd/container; echo 'root UUID=1 none luks' >/etc/crypttab")
	s.have("app", daemon("app", "exec sleep 1d"))
	s.orderReboot("all")
	s.awaitEnd(api.RolloutDone)
	s.canary.WantState("kept_back", s.command())
	require.Equal(t, []bool{false, true}, []bool{hasRebooted(s.canary), hasRebooted(other)})
	s.awaitDeferral("asks for a passphrase")

	s.orderReboot("agent:canary", "--force")
	s.awaitEnd(api.RolloutDone)
	require.True(t, hasRebooted(s.canary))
	s.Eventually("the event ends with the reboot", func() bool { return s.deferral() == "" })
}

// TestInhibitor has the real logind, which before systemd 257 lets root reboot in spite of inhibitors.
func TestInhibitor(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "systemd-inhibit", "busctl", "dbus-daemon")
	s := newShop(t)
	s.have("app", daemon("app", "exec sleep 1d"))
	inhibit := func(unit, flags string) {
		s.canary.Must("systemd-run --unit=" + unit + " systemd-inhibit --who=" + unit + " " + flags + " sleep 1d")
		s.Eventually("the inhibitor holds", func() bool { return strings.Contains(s.canary.Must("systemd-inhibit --list"), unit) })
	}
	s.canary.Must("systemctl start dbus.socket systemd-logind")
	inhibit("upgrades", "--what=shutdown --mode=delay")
	inhibit("player", "--what=idle")
	inhibit("backup", `--what=idle:shutdown --why="the day's sales"`)
	s.orderReboot("all")
	s.awaitEnd(api.RolloutDone)
	s.canary.WantState("kept_back", s.command())
	require.Contains(t, s.command().Failure.Message, `because "backup" inhibits a shutdown: "the day's sales" (`)
	require.False(t, hasRebooted(s.canary))

	t.Log("the reboot follows an inhibitor that ends soon")
	s.orderReboot("all")
	s.Eventually("the agent waits", func() bool { return s.canary.Must("grep -c 'waits for inhibitors' /var/log/services.log") == "2" })
	s.canary.Must("systemctl stop backup")
	s.awaitEnd(api.RolloutDone)
	s.canary.WantState("succeeded", s.command())
	require.True(t, hasRebooted(s.canary))
}
