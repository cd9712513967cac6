//go:build linux

package patching

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// units are the services of the booted machine.
var units = map[string]string{
	"web.service":                 "[Service]\nExecStart=/bin/sleep 1d\n[Install]\nWantedBy=test.target",
	"crashing.service":            "[Service]\nExecStart=/bin/sh -c 'while test ! -e /run/crash; do sleep 0.2; done; sleep 0.3; exit 1'\nRestart=always\n[Unit]\nStartLimitIntervalSec=0",
	"engine.socket":               "[Socket]\nListenStream=/run/engine.sock",
	"engine.service":              "[Service]\nExecStart=/bin/sleep 1d\nRestart=always\n[Install]\nWantedBy=test.target",
	"idle.socket":                 "[Socket]\nListenStream=/run/idle.sock",
	"idle.service":                "[Service]\nExecStart=/bin/sleep 1d",
	"once.service":                "[Service]\nType=oneshot\nExecStart=/bin/false",
	"network-wait-online.service": "[Service]\nExecStart=/bin/false",
	"at-every-boot.service":       "[Service]\nExecStart=/bin/false\n[Install]\nWantedBy=test.target",
	"docker.socket":               "[Socket]\nListenStream=/run/docker.sock",
	"docker.service":              "[Service]\nExecStartPre=/bin/touch /run/docker-started\nExecStart=/bin/false",
}

// TestPatchDayOnABootedMachine has the real systemd, logind, dpkg and docker command.
func TestPatchDayOnABootedMachine(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "systemctl", "systemd-inhibit", "dbus-daemon", "docker")
	r := harness.BootPrivateRoot(t, harness.AgentPackage(t, harness.Binary(t), "1.0"), "allow-reboot: true")
	for name, content := range units {
		r.Write("/etc/systemd/system/"+name, content+"\n", 0o644)
	}
	r.Must(`systemctl enable redflag-agent web engine at-every-boot && systemctl start web engine.socket engine crashing idle.socket idle docker.socket dbus.socket systemd-logind &&
systemd-run systemd-inhibit --what=shutdown --who=backup --why=copying sleep 1d`)
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", harness.Deb{Name: "web"})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install web")
	approve := func(version, postinst string, flags ...string) {
		t.Helper()
		s.Release(version, harness.Deb{Name: "web", Postinst: postinst})
		r.Must("apt-get -q update")
		r.Scan()
		s.Approve(version, append(flags, "--to", "agent:"+r.Agent, "--rehearse-within", "0s")...)
	}

	t.Log("what says nothing about the set fails nothing, and only real obstacles defer the reboot")
	approve("2031.1", "systemctl stop idle; systemctl start once network-wait-online at-every-boot; touch /run/reboot-required", "--step-timeout", "1h")
	r.Eventually("the inhibitor holds", func() bool { return strings.Contains(r.Must("systemd-inhibit --list"), "backup") })
	watched := r.Run("rollout", "create", "2031.1", "--to", "agent:"+r.Agent, "--no-retry", "--watch")
	require.Regexp(t, `(?s)done: 1 succeeded.*\nold code is still running on `+r.Agent+`; [^\n]*$`, watched)
	require.Equal(t, "2031.1 install ok installed", r.Dpkg("web"))
	var agent api.Agent
	r.RunJSON(&agent, "agents", "show", r.Agent)
	require.Regexp(t, `deferred, because crashing.service is running[^(]*\([^)]*\), and "backup" inhibits a shutdown: "copying" \([^)]*\)$`, agent.Inventory.Reboot)
	dir := t.TempDir()
	r.Run("report", "--dir", dir, "--select", "agent:"+r.Agent)
	require.Contains(t, r.Mesh.Sh("cat "+dir+"/*.csv"), "\nrestart,"+r.Agent+",eu,")

	t.Log("no scan has started Docker, and its own command does")
	require.NoFileExists(t, r.Path("/run/docker-started"))
	r.Must("(timeout 20 docker images >/dev/null 2>&1 &)")
	r.Eventually("Docker starts", func() bool { _, err := os.Stat(r.Path("/run/docker-started")); return err == nil })
	r.Must("systemctl stop docker.socket docker")

	t.Log("a service that is inactive afterwards undoes the set, and so does one that keeps crashing")
	approve("2031.2", "systemctl stop web engine", "--reboot", "never", "--check-within", "3s")
	got := r.RollOut("patches", "2031.2")
	r.WantState("rolled_back", got)
	require.Contains(t, got.Failure.Message, "services have failed since the install: engine.service, web.service;")
	require.Equal(t, "2031.1 install ok installed", r.Dpkg("web"))
	r.Must("systemctl is-active web")

	approve("2031.3", "touch /run/crash; sleep 2", "--reboot", "never", "--check-within", "3s")
	got = r.RollOut("patches", "2031.3")
	r.WantState("rolled_back", got)
	require.Contains(t, got.Failure.Message, "services have failed since the install: crashing.service;")
	require.Equal(t, "2031.1 install ok installed", r.Dpkg("web"))
}
