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
	"redflag/internal/testing/tier"
)

// clockMachine has the real systemd, and the unit of examples/service. Its agent runs in the sandbox.
type clockMachine struct{ *harness.PrivateRoot }

func bootClockMachine(t *testing.T, agent string) clockMachine {
	t.Helper()
	r := harness.BootPrivateRoot(t, harness.AgentPackage(t, agent, "1.0"))
	unit, err := os.ReadFile(filepath.Join(harness.Repository, "examples/service/clock.service"))
	require.NoError(t, err)
	// The tests share a node, so each has an artifact of its own.
	r.Write("/etc/systemd/system/clock.service", strings.ReplaceAll(string(unit), "artifacts/clock/", "artifacts/"+r.Agent+"/"), 0o644)
	r.Must("rm -r /etc/systemd/system/redflag-agent.service.d && systemctl daemon-reload && systemctl restart systemd-journald redflag-agent")
	return clockMachine{r}
}

// publish publishes a directory with the program clock, and the files in more.
func (m clockMachine) publish(version, script string, more map[string]string, flags ...string) {
	m.T.Helper()
	dir := m.T.TempDir()
	require.NoError(m.T, os.WriteFile(filepath.Join(dir, "clock"), []byte("#!/bin/sh\n"+script+"\n"), 0o755))
	for name, content := range more {
		require.NoError(m.T, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o755))
	}
	m.Publish(dir, m.Agent, version, flags...)
}

// rollOut requires a version to end in a state, and returns the message of its failure.
func (m clockMachine) rollOut(version, state string) string {
	m.T.Helper()
	c := m.RollOut(m.Agent, version, "--rollout-id", m.Agent+"-"+version)
	m.WantState(state, c)
	if c.Failure == nil {
		return ""
	}
	return c.Failure.Message
}

func (m clockMachine) rollBack(version, state string) {
	m.T.Helper()
	m.WantState(state, m.CommandOf(m.Finish("rollout", "rollback", m.Agent+"-"+version), m.Agent))
}

// runs requires the service to have a command line.
func (m clockMachine) runs(line string) {
	m.T.Helper()
	require.Equal(m.T, line, m.Must(`tr '\0' ' ' </proc/$(systemctl show --property=MainPID --value clock.service)/cmdline`))
}

func TestOwnProgramIsRestarted(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(clockMachine){
		"unit check":      checkRestartsItsService,
		"linked unit":     linkedUnitIsReloaded,
		"unit of a deb":   packagedUnitIsReloaded,
		"failed rollback": failedRollbackRestartsTheService,
		"new service":     rollbackNeedsNoServiceOfTheUndoneVersion,
		"on demand":       serviceOnDemandMayEnd,
		"module":          moduleIsFollowedByARestart,
		"without root":    restartNeedsAPermission,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(bootClockMachine(t, harness.Binary(t)))
		})
	}
}

func checkRestartsItsService(m clockMachine) {
	m.publish("1", "exec sleep 1001", nil, "--restart", "clock")
	m.rollOut("1", "succeeded")
	m.runs("sleep 1001")

	m.publish("2", "echo no time zone; exit 1", nil, "--check", "unit:clock.service")
	require.Regexp(m.T, "(?s)clock.service did not keep running.*last lines of clock.service:.*no time zone", m.rollOut("2", "rolled_back"))
	m.runs("sleep 1001")

	m.publish("3", "sleep 5; exit 1", nil, "--check", "unit:clock") // systemd starts it again at once
	require.Contains(m.T, m.rollOut("3", "rolled_back"), "unit:clock: the service did not stay up")
	m.runs("sleep 1001")

	m.publish("4", "exec sleep 1004", nil, "--check", "unit:clock", "--check-within", "2s")
	m.rollOut("4", "succeeded")
	var c api.Command
	m.RunJSON(&c, "commands", "show", m.Agent+"-4:"+m.Agent)
	require.Contains(m.T, c.Log.Stdout, "restarted clock.service\n")
	m.runs("sleep 1004")
	m.rollBack("4", "succeeded")
	m.runs("sleep 1001")

	m.publish("5", "exec sleep 1005", nil, "--restart", "mistyped.service")
	require.Contains(m.T, m.rollOut("5", "rolled_back"), "mistyped.service not found")
}

func sleeper(seconds string) string { return "[Service]\nExecStart=/bin/sleep " + seconds + "\n" }

func linkedUnitIsReloaded(m clockMachine) {
	m.Must("ln -sf /var/lib/redflag-agent/artifacts/" + m.Agent + "/current/clock.service /etc/systemd/system/ && systemctl daemon-reload")
	m.publish("1", "", map[string]string{"clock.service": sleeper("1001")}, "--restart", "clock")
	m.rollOut("1", "succeeded")
	m.publish("2", "", map[string]string{"clock.service": sleeper("1002")}, "--restart", "clock")
	m.rollOut("2", "succeeded")
	m.runs("/bin/sleep 1002")
	m.rollBack("2", "succeeded")
	m.runs("/bin/sleep 1001")
}

// The package has no scripts that would reload systemd, and a rollback brings an older file, which systemd does not notice.
func packagedUnitIsReloaded(m clockMachine) {
	m.Must(`rm /etc/systemd/system/clock.service &&
install -D /usr/share/doc/redflag/redflag-agent-system.conf /etc/systemd/system/redflag-agent.service.d/system.conf &&
systemctl daemon-reload && systemctl restart redflag-agent`)
	publish := func(version, seconds string, flags ...string) {
		deb := m.Pack(harness.Deb{Name: "clock", Version: version, Files: map[string]string{"usr/lib/systemd/system/clock.service": sleeper(seconds)}})
		m.Publish(deb, m.Agent, version, append(flags, "--type", "deb")...)
	}
	publish("1", "1001", "--restart", "clock")
	m.rollOut("1", "succeeded")
	publish("2", "no-number", "--check", "unit:clock")
	m.rollOut("2", "rolled_back")
	m.runs("/bin/sleep 1001")
	publish("3", "1003", "--restart", "clock")
	m.rollOut("3", "succeeded")
	m.runs("/bin/sleep 1003")
	m.rollBack("3", "succeeded")
	m.runs("/bin/sleep 1001")
}

// Version 2 has migrated the data, and the bundles have no script for a rollback.
func failedRollbackRestartsTheService(m clockMachine) {
	scripts := map[string]string{"install": "#!/bin/sh\n"}
	m.publish("1", "test ! -e /etc/migrated && exec sleep 1001", scripts, "--type", "exec", "--restart", "clock")
	m.rollOut("1", "succeeded")
	m.publish("2", "exec sleep 1002", scripts, "--type", "exec", "--restart", "clock")
	m.rollOut("2", "succeeded")
	m.Must("touch /etc/migrated")
	m.rollBack("2", "failed")
	m.runs("sleep 1002")
}

func rollbackNeedsNoServiceOfTheUndoneVersion(m clockMachine) {
	m.Write("/etc/systemd/system/worker.service", "[Service]\nType=exec\nExecStart=/var/lib/redflag-agent/artifacts/"+m.Agent+"/current/worker\n", 0o644)
	m.publish("1", "exec sleep 1001", nil, "--restart", "clock")
	m.rollOut("1", "succeeded")
	worker := map[string]string{"worker": "#!/bin/sh\nexec sleep 1d\n"}
	m.publish("2", "exit 1", worker, "--check", "unit:clock", "--check", "unit:worker")
	m.rollOut("2", "rolled_back")
	m.publish("3", "exec sleep 1003", worker, "--restart", "clock", "--restart", "worker")
	m.rollOut("3", "succeeded")
	m.rollBack("3", "succeeded")
	m.runs("sleep 1001")
}

func serviceOnDemandMayEnd(m clockMachine) {
	m.Write("/etc/systemd/system/clock.socket", "[Socket]\nListenStream=/run/clock.sock\n", 0o644)
	m.Must("systemctl start clock.socket")
	m.publish("1", "sleep 10", nil, "--check", "unit:clock")
	m.rollOut("1", "succeeded")
}

func moduleIsFollowedByARestart(m clockMachine) {
	m.Write("/usr/lib/redflag/modules/v3/idle", "#!/bin/sh\ntest $1 != SupportsRollback || echo Yes\n", 0o755)
	m.publish("1", "exec sleep 1001", nil, "--restart", "clock")
	m.rollOut("1", "succeeded")
	m.publish("2", "exit 1", nil, "--type", "module", "--module", "idle", "--unpack", "--check", "unit:clock.service")
	require.Contains(m.T, m.rollOut("2", "rolled_back"), "clock.service did not keep running")
	m.runs("sleep 1001")
}

func restartNeedsAPermission(m clockMachine) {
	tier.Programs(m.T, "dbus-daemon")
	m.publish("1", "exec sleep 1001", nil, "--restart", "clock")
	m.rollOut("1", "succeeded")
	m.Write("/etc/systemd/system/redflag-agent.service.d/user.conf", "[Service]\nUser=daemon\n", 0o644)
	m.Must("chown -R daemon /etc/redflag && systemctl daemon-reload && systemctl start dbus && systemctl restart redflag-agent")
	m.publish("2", "exec sleep 1002", nil, "--check", "unit:clock.service")
	require.Contains(m.T, m.rollOut("2", "rolled_back"), "the agent does not run as root")
	m.runs("sleep 1001")
	m.publish("3", "exec sleep 1003", nil, "--check", "command:systemctl is-active clock")
	m.rollOut("3", "succeeded")
	m.runs("sleep 1001")
}

// withoutRestartChecked is the last release whose unit checks restarted nothing.
const withoutRestartChecked = "6cdeb001"

func TestUnitCheckProtectsAnEarlierAgent(t *testing.T) {
	t.Parallel()
	m := bootClockMachine(t, harness.ReleasedBinary(t, withoutRestartChecked))
	m.publish("1", "exec sleep 1001", nil, "--check", "unit:clock.service")
	m.rollOut("1", "succeeded")
	m.publish("2", "exit 1", nil, "--check", "unit:clock.service")
	m.rollOut("2", "rolled_back")
	m.runs("sleep 1001")
}

func TestSignedUnitCheckKeepsItsMeaning(t *testing.T) {
	t.Parallel()
	earlier := harness.ReleasedBinary(t, withoutRestartChecked)
	m := bootClockMachine(t, harness.Binary(t))
	m.publish("1", "exec sleep 1001", nil, "--restart", "clock")
	m.rollOut("1", "succeeded")
	file := m.Payload("data")
	for _, m.Bin = range []string{earlier, m.Bin} { // the repeat is no conflict
		m.Publish(file, m.Agent, "2", "--check", "unit:clock.service")
	}
	m.rollOut("2", "succeeded")
	m.runs("sleep 1001")
}
