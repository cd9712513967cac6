//go:build linux

package upgrade

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/compat"
	"redflag/e2e/harness"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
)

func TestFirstAndNewestAgentUpdateThemselves(t *testing.T) {
	t.Parallel()
	updateAgents(t, compat.First, compat.Newest)
}

func TestAgentsInBetweenUpdateThemselves(t *testing.T) {
	t.Parallel()
	updateAgents(t, slices.DeleteFunc(compat.Versions(), func(v string) bool { return v == compat.First || v == compat.Newest })...)
}

// updateAgents has a machine of each release return to a cluster that has changed a lot, after its certificate has
// expired. Two bad builds fail there, and a good one brings the machine to this version.
func updateAgents(t *testing.T, releases ...string) {
	t.Helper()
	f := newOldFleet(t, releases)
	f.useWhatOldAgentsDoNotKnow()
	f.approvePatchSet()
	f.publishAgents()

	t.Log("the machines return")
	for _, m := range f.machines {
		time.Sleep(time.Until(m.expired.NotAfter.Add(time.Second)))
		m.StartAgent()
	}
	f.requireOldAgents()
	patches := f.create("rollout", "create", "patches", "--version", patchSet)
	f.requirePatchSetWaits(patches)
	f.requireAdviceToUpdate()

	t.Log("the new agent crashes at each start, and the old one rolls it back")
	for i, c := range f.awaitAll(api.StateRolledBack, f.update(crashing)) {
		require.Contains(t, c.Failure.Message, "not started", c.ID)
		require.Contains(t, f.machines[i].Read("/var/log/agent.log"), "panic: "+crash, c.ID)
	}
	f.requireOldAgents()

	t.Log("the new agent polls, fails its health check, and rolls itself back")
	for _, c := range f.awaitAll(api.StateRolledBack, f.update(unhealthy)) {
		require.Contains(t, c.Failure.Message, failingCheck, c.ID)
	}
	f.requireOldAgents()
	f.requirePatchSetWaits(patches)

	t.Log("the good build stays, and has the data of the old agent")
	start := time.Now().UTC().Add(-time.Hour)
	window := start.Format("2006-01-02 15:04-") + start.Add(3*time.Hour).Format("15:04")
	update := f.update(good, "--window", window, "--fetch-ahead", "--fetch-window", window,
		"--gate", "disk=1MiB,lock", "--wave", "50%", "--soak", "1s", "--per-site", "3")
	f.awaitAll(api.StateSucceeded, update)
	f.AwaitRollout(update)
	for _, m := range f.machines {
		require.Equal(t, m.release, m.awaitPoll(versionOf(f.Mesh)).StartedBy)
	}
	f.awaitAll(api.StateSucceeded, patches)
	f.awaitAll(api.StateSucceeded, f.create("rollout", "rollback", f.LastInstall(f.machines[0].Agent, "app")))
	for _, m := range f.machines {
		require.Equal(t, "2.0 install ok installed", m.Dpkg("shop"), m.Agent)
		require.Equal(t, "app 1", m.app(), m.Agent)
	}
}

// useWhatOldAgentsDoNotKnow changes the settings and the signed metadata in ways that came after the first release.
func (f *oldFleet) useWhatOldAgentsDoNotKnow() {
	// These agents connect over loopback, and so have no site. Without a share of the site's limit they would only trickle.
	f.Run("settings", "set", "maintenance.windows=daily 00:00-24:00 local", "agent.download_limit=4gbit", "site.download_limit=4gbit", "site.monthly_limit=100GB")
	f.Sh("cd " + f.Dir + `
REDFLAG_CREDENTIAL=bob/operator.json REDFLAG_KEYS=bob/keys redflag operator join bob
redflag operator add bob.request --yes
redflag keys rotate targets
redflag keys delegate patches --patch-sets-only --name timer
echo MZ >setup.exe
redflag publish setup.exe --name setup --version 1 --type exe --args /S --product 'Setup *'
redflag publish setup.exe --name service --version 1 --restart shop.service
redflag artifacts withdraw service 1`)
}

// patchSet upgrades the package "shop" from 1.0 to 2.0.
const patchSet = "2027.1"

// approvePatchSet installs the package on all machines. A machine of this version finds its update.
func (f *oldFleet) approvePatchSet() {
	current := harness.NewPrivateRootOf(f.Mesh)
	all := []*harness.PrivateRoot{current}
	for _, m := range f.machines {
		all = append(all, m.PrivateRoot)
	}
	s := harness.NewPatchSource(f.T, current)
	s.Release("1.0", harness.Deb{Name: "shop"})
	for _, r := range all {
		s.Use(r)
		r.Must("apt-get -q update && apt-get -qy install shop")
	}
	s.Release("2.0", harness.Deb{Name: "shop"})
	current.Must("apt-get -q update")
	current.Scan()
	s.Approve(patchSet, "--to", "agent:"+current.Agent)
}

// The published versions of the agent. All are builds of this version, so they pass the test before an update.
const (
	crashing  = "9.0.1"
	unhealthy = "9.0.2"
	good      = "9.0.3"
)

// crash is what the crashing build prints. It has opened its data by then, and has not polled.
const crash = "a bad build"

// failingCheck is the health check of the unhealthy build.
const failingCheck = "/bin/false"

func (f *oldFleet) publishAgents() {
	publish := func(binary, version string, flags ...string) {
		f.Run(append([]string{"publish", binary, "--name", "redflag", "--version", version, "--type", "self"}, flags...)...)
	}
	bad, err := compat.BuildEdited(f.T.Context(), f.T.TempDir(),
		compat.Edit{Package: "redflag/agent", File: "agent.go", After: `defer a.log.Info("agent stopped")`, Code: `; panic("` + crash + `")`})
	require.NoError(f.T, err)
	publish(bad, crashing, "--zstd", "0", "--deltas", "0")

	other := append(harness.Must(os.ReadFile(f.Bin)), 0) // or the good build would need no download
	require.NoError(f.T, os.WriteFile(f.Path("redflag"), other, 0o755))
	publish(f.Path("redflag"), unhealthy, "--zstd", "0", "--deltas", "0", "--check", "command:"+failingCheck, "--check-within", "5s")

	publish(f.Bin, good)
	var a harness.Artifact
	f.RunJSON(&a, "artifacts", "show", "redflag", good)
	require.NotEmpty(f.T, a.Deltas)
}

// update begins an update of the agents, and returns the ID of its rollout.
func (f *oldFleet) update(version string, flags ...string) string {
	return f.create(append([]string{"agents", "update", "--version", version}, flags...)...)
}

// requireOldAgents requires that each machine runs its first binary, with its own key and what it has installed.
func (f *oldFleet) requireOldAgents() {
	f.T.Helper()
	for _, m := range f.machines {
		installed := m.awaitPoll(m.release).Installed
		require.True(f.T, slices.ContainsFunc(installed, func(i api.Installed) bool { return i.Name == "app" && i.Version == "2" }), "%s: %+v", m.Agent, installed)
		require.Equal(f.T, "app 2", m.app(), m.Agent)
		renewed := m.certificate()
		require.Equal(f.T, m.expired.PublicKey, renewed.PublicKey, m.Agent)
		require.Greater(f.T, time.Until(renewed.NotAfter), time.Hour, m.Agent)
	}
}

// getsOnlyItsUpdate reports whether the agent that the machine runs now is too old for other commands.
func (m oldMachine) getsOnlyItsUpdate() bool {
	return protocol.UpdateOnly(m.AgentView(m.Agent).Presence.Protocol)
}

// requirePatchSetWaits requires that agents which are too old have not received the patch set, and that the others install it.
func (f *oldFleet) requirePatchSetWaits(rollout string) {
	f.T.Helper()
	for _, m := range f.machines {
		if !m.getsOnlyItsUpdate() {
			m.awaitCommand(rollout, "succeeds", func(c api.Command) bool { return c.State == api.StateSucceeded })
			continue
		}
		c := m.awaitCommand(rollout, "waits for the update", func(c api.Command) bool { return c.Wait != nil && c.Wait.Code == waits.Unsupported })
		require.Contains(f.T, c.Wait.Reason, "redflag agents update")
		require.Equal(f.T, api.StatePending, c.State, c.ID)
		require.Equal(f.T, "1.0 install ok installed", m.Dpkg("shop"), m.Agent)
	}
}

// requireAdviceToUpdate requires one event for all agents that are too old, and the reason in the condition of each.
func (f *oldFleet) requireAdviceToUpdate() {
	f.T.Helper()
	var events []api.FleetEvent
	f.Eventually("an event tells of the old agents", func() bool {
		f.RunJSON(&events, "events")
		events = slices.DeleteFunc(events, func(e api.FleetEvent) bool { return e.Kind != api.EventAgentsOutdated })
		return len(events) > 0
	})
	require.Len(f.T, events, 1)
	require.Contains(f.T, events[0].Advice, "redflag agents update")
	for _, m := range f.machines {
		if m.getsOnlyItsUpdate() {
			f.Eventually("the condition of "+m.Agent+" says why", func() bool {
				return strings.Contains(f.Run("agents", "show", m.Agent), "its agent is too old")
			})
		}
	}
}
