package platforms

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// armBinary runs an armv7 binary in place of the binary for this machine.
type armBinary string

func (a armBinary) Command(ctx context.Context, _ string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "qemu-arm", append([]string{"-cpu", "cortex-a7", string(a)}, args...)...)
}

func TestPlatformARMv7(t *testing.T) {
	dir := platformTest(t, "qemu-arm")
	m := harness.NewMesh(t)
	m.Found()
	m.Host = armBinary(filepath.Join(dir, "redflag-arm"))
	m.Agent("a1", "eu", m.First)
	m.AwaitAgent("")
	for i, version := range []string{"1", "2"} { // the second one arrives as a delta
		content := harness.Program(byte(i))
		require.NoError(t, os.WriteFile(m.Path("app.bin"), content, 0o600))
		m.Update("app", version, m.Path("app.bin"), "--arch", "arm")
		require.True(t, string(content) == m.Installed("a1"))
	}
}

// installService installs the service with its data in /data, and waits for its first poll.
func (g *guest) installService() {
	g.T.Helper()
	g.write("/etc/redflag/agent.yaml", "swarm-listen: 127.0.0.1:0\n")
	g.shell(`redflag agent install-service --data-dir /data/redflag --id a1 --region eu --node "$1" --token "$2"`, g.First.Runtime.Mesh, g.Run("token", "create"))
	require.Equal(g.T, "600", g.shell("stat -c %a /etc/redflag/agent.yaml"))
	g.AwaitAgent("")
}

// restartsAndStops checks that the service survives a kill of the agent, and that stopping the service
// stops the agent.
func (g *guest) restartsAndStops(flags ...string) {
	g.T.Helper()
	g.shell("kill -9 $(busybox pidof redflag)")
	g.endsAs(api.StateSucceeded, g.shipToAgent(g.write(g.Path("app.bin"), "one"), "app", "1", flags...))
	require.Equal(g.T, "one", g.read("/data/redflag/artifacts/app/current/app.bin"))
	g.shell("/etc/init.d/redflag-agent status; /etc/init.d/redflag-agent stop; ! /etc/init.d/redflag-agent status")
	g.Eventually("the agent ends", func() bool { return g.shell("busybox pidof redflag || true") == "" })
}

func TestPlatformOpenRC(t *testing.T) {
	platformTest(t)
	g := newGuest(t)
	g.shell("sed -i /_logger/d $(find /usr/lib* -name supervise-daemon.sh)") // as before OpenRC 0.51
	g.shell("mkdir /run/openrc; echo default >/run/openrc/softlevel; rc-status; busybox syslogd -O /run/messages")
	g.installService()
	require.Contains(t, g.shell("rc-update show default"), "redflag-agent")
	g.Eventually("the agent logs to syslog", func() bool { return strings.Contains(g.read("/run/messages"), "agent started") })
	g.restartsAndStops("--check", "unit:redflag-agent")
	require.Equal(t, "2", g.shell("grep -c 'agent started' /run/messages"), "the restarted agent logs too")
}

// TestPlatformReadOnlyRoot boots a system like Buildroot's, with BusyBox's shell and without a service
// manager. Only /data can be written.
func TestPlatformReadOnlyRoot(t *testing.T) {
	platformTest(t)
	g := newGuest(t)
	g.shell("rm -f /usr/*bin/openrc-run /usr/bin/systemctl /usr/sbin/update-rc.d /etc/init.d/*; ln -sf busybox /usr/bin/sh")
	g.write("/etc/init.d/rcS", "#!/bin/sh\nfor i in /etc/init.d/S??*; do $i start; done\n")
	g.installService()
	g.powerOff()
	g.powerOn()
	g.shell("mount --bind /data /data; mount -o remount,bind,ro /; mount -o remount,bind,ro /run; ! touch /tmp/file")
	g.shell("/etc/init.d/rcS")

	g.write(g.Path("job", "install"), "#!/bin/sh -e\nmktemp >\"$REDFLAG_STATE_DIR/temporary\"\n")
	g.endsAs(api.StateSucceeded, g.shipToAgent(g.Path("job"), "job", "1", "--type", "exec"))
	require.Contains(t, g.read("/data/redflag/artifacts/job/state/temporary"), "/data/redflag/tmp/")
	g.restartsAndStops()
}
