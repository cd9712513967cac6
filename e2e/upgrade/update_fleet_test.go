//go:build linux

package upgrade

import (
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// lastServingAll is 1.2.0, the last release whose nodes give every command to the agents of all earlier ones.
const lastServingAll = "6cdeb001"

// oldFleet is a cluster of one node, with a machine for each of some releases.
type oldFleet struct {
	*harness.Mesh
	machines []oldMachine
}

// oldMachines selects the machines of an oldFleet.
const oldMachines = "label:ring=old"

// oldMachine is a machine whose first binary is that of a release.
type oldMachine struct {
	*harness.PrivateRoot
	release string
	// expired is the certificate with which the machine was switched off.
	expired *x509.Certificate
}

// newOldFleet returns a node of this version, and machines that were switched off before its upgrade. Each has installed
// the versions 1 and 2 of "app". Their certificates expire within seconds.
func newOldFleet(t *testing.T, releases []string) *oldFleet {
	t.Helper()
	harness.NeedPrivateRoots(t)
	f := &oldFleet{Mesh: harness.NewMesh(t)}
	today := f.Bin
	f.Bin = harness.ReleasedBinary(t, lastServingAll)
	f.Found()
	f.Run("settings", "set", "trust.certificate_life=10s")
	for _, release := range releases {
		f.AgentBin = harness.ReleasedBinary(t, release)
		r := harness.NewPrivateSystem(f.Mesh, nil, "/", "of-"+release, "--swarm-listen", "127.0.0.1:0")
		f.Run("agents", "label", r.Agent, "ring=old")
		f.machines = append(f.machines, oldMachine{PrivateRoot: r, release: release})
	}
	f.AgentBin = ""
	for _, version := range []string{"1", "2"} {
		f.Publish(version, []byte("app "+version))
		f.awaitAll(api.StateSucceeded, f.create("rollout", "create", "app", "--version", version))
	}
	for i, m := range f.machines {
		m.StopAgent()
		f.machines[i].expired = m.certificate()
	}
	f.Run("settings", "set", "trust.certificate_life=168h")
	upgradeNode(f.Mesh, today)
	return f
}

// upgradeNode restarts the only node of a cluster with another binary, which also becomes the operator's CLI.
func upgradeNode(m *harness.Mesh, binary string) {
	m.T.Helper()
	m.First.Stop()
	m.Bin, m.First.Bin = binary, binary
	m.First.Start()
	m.Retry("the upgraded node accepts changes", "settings", "set", "poll.degraded=2s")
}

// versionOf returns the version that the binary of m prints.
func versionOf(m *harness.Mesh) string { return strings.Fields(m.Run("version"))[1] }

// create runs a command that creates a rollout to the old machines, and returns the rollout's ID.
func (f *oldFleet) create(args ...string) string {
	f.T.Helper()
	var r harness.Rollout
	f.RunJSON(&r, harness.AllAtOnce(append(args, "--to", oldMachines, "--no-retry")...)...)
	return r.ID
}

// awaitAll requires that the commands of a rollout end in a state on all machines, and returns them.
func (f *oldFleet) awaitAll(state api.State, rollout string) (commands []api.Command) {
	f.T.Helper()
	for _, m := range f.machines {
		c := m.awaitCommand(rollout, "has finished", func(c api.Command) bool { return c.State.Terminal() })
		require.Equal(f.T, state, c.State, "%s: %+v", m.Agent, c.Failure)
		commands = append(commands, c)
	}
	return commands
}

func (m oldMachine) command(rollout string) (c api.Command) {
	m.T.Helper()
	m.RunJSON(&c, "commands", "show", rollout+":"+m.Agent)
	return c
}

// awaitCommand returns the machine's command of a rollout, once ok accepts it.
func (m oldMachine) awaitCommand(rollout, what string, ok func(api.Command) bool) (c api.Command) {
	m.T.Helper()
	defer func() {
		if m.T.Failed() {
			m.T.Logf("%s is %s, and waits for %+v", c.ID, c.State, c.Wait)
		}
	}()
	m.Eventually(rollout+":"+m.Agent+" "+what, func() bool { c = m.command(rollout); return ok(c) })
	return c
}

// awaitPoll waits for a new poll of an agent of a version, and returns what it has reported.
func (m oldMachine) awaitPoll(version string) (p *api.Presence) {
	m.T.Helper()
	since := time.Now()
	m.Eventually(m.Agent+" polls as "+version, func() bool {
		p = m.AgentView(m.Agent).Presence
		return p != nil && p.LastPoll.After(since) && p.Version == version
	})
	return p
}

func (m oldMachine) certificate() *x509.Certificate {
	m.T.Helper()
	text := m.Read("/var/lib/redflag-agent/identity/cert.pem")
	block, _ := pem.Decode([]byte(text))
	require.NotNil(m.T, block, text)
	return harness.Must(x509.ParseCertificate(block.Bytes))
}

// app returns the content of the installed version of "app".
func (m oldMachine) app() string {
	m.T.Helper()
	return m.Must("cat /var/lib/redflag-agent/artifacts/app/current/app.bin")
}
