//go:build linux

package rollouts

import (
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// badChange is a row of the table: a kind of change that fails, and a fleet that has a good version 1.
type badChange struct {
	kind     api.Kind
	artifact string
	// publish signs a version that fails its check.
	publish func(version string)
	// runPolicy has a policy find such a version, and returns the ID of its rollout.
	runPolicy func(version string) string
	// wasTouched asks the machine itself whether it has had a version.
	wasTouched func(agent, version string) bool
	// runsOld asks the machine itself whether it runs version 1. It is nil for a change that cannot be rolled back.
	runsOld func(agent string) bool
}

// client is a column of the table. start rolls out a bad version with no optional part, and returns the rollout's ID.
type client struct {
	name  string
	start func(f *fleet, c *badChange, version string) string
}

var (
	byCLI       = client{"CLI", startByCLI}
	byAPI       = client{"API", startByAPI}
	byDashboard = client{"dashboard", startByDashboard}
	byPolicy    = client{"policy", func(_ *fleet, c *badChange, version string) string { return c.runPolicy(version) }}
)

// badChanges is the table. The clients of a row take turns on one fleet.
var badChanges = []struct {
	name    string
	setUp   func(*fleet) *badChange
	clients []client
	// needsEngine marks a row that changes PATH, and so cannot run beside the others.
	needsEngine bool
}{
	{name: "file", setUp: badFile, clients: []client{byCLI, byAPI, byDashboard}},
	{name: "archive", setUp: badArchive, clients: []client{byCLI, byAPI, byDashboard}},
	{name: "deb", setUp: badDeb, clients: []client{byCLI, byAPI, byDashboard}},
	{name: "script", setUp: badScript, clients: []client{byCLI, byAPI, byDashboard}},
	{name: "compose", setUp: badCompose, clients: []client{byCLI, byAPI, byDashboard}, needsEngine: true},
	{name: "patches", setUp: badPatchSet, clients: []client{byCLI, byAPI, byDashboard, byPolicy}},
	{name: "agent", setUp: badAgent, clients: []client{byCLI, byAPI, byDashboard}},
	// A failed reboot is tried again after up to a minute, so these wait side by side.
	{name: "reboot1", setUp: badReboot, clients: []client{byCLI}},
	{name: "reboot2", setUp: badReboot, clients: []client{byAPI}},
	{name: "reboot3", setUp: badReboot, clients: []client{byDashboard}},
}

// TestBadChangeStopsAtOneMachine shows that the plain request is safe, whatever it changes and whoever sends it.
func TestBadChangeStopsAtOneMachine(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	runBadChanges(t, false)
}

func TestBadComposeProjectStopsAtOneMachine(t *testing.T) {
	runBadChanges(t, true)
}

// runBadChanges runs rows of the table in one cluster. They mostly wait, so all run at once, whatever -parallel says.
func runBadChanges(t *testing.T, withEngine bool) {
	t.Helper()
	cluster := harness.NewMesh(t)
	cluster.Found()
	cluster.Run("settings", "set", "rollout.soak=1s")
	var rows sync.WaitGroup
	defer rows.Wait()
	for _, row := range badChanges {
		if row.needsEngine != withEngine {
			continue
		}
		rows.Go(func() {
			t.Run(row.name, func(t *testing.T) {
				f := newFleet(t, cluster, row.name)
				change := row.setUp(f)
				for i, by := range row.clients {
					f.subtest(by.name, func() { requireStopAtOneMachine(f, change, by, strconv.Itoa(i+2)) })
				}
			})
		})
	}
}

func requireStopAtOneMachine(f *fleet, c *badChange, by client, version string) {
	id := by.start(f, c, version)
	r := f.awaitHalt(id)
	require.Equal(f.T, []int{fleetSize, 1, 1}, []int{r.Agents, r.Released, r.Failures()}, f.Run("rollout", "show", id))
	event := f.awaitEvent(api.EventRolloutHalted, id)

	halted := time.Now()
	var touched []string
	for _, agent := range f.agents {
		if c.runsOld != nil {
			f.Eventually(agent+" runs the old version", func() bool { return c.runsOld(agent) })
		}
		f.Eventually(agent+" polls after the halt", func() bool {
			seen := f.AgentView(agent).Presence
			return seen != nil && seen.LastPoll.After(halted)
		})
		if c.wasTouched(agent, version) {
			touched = append(touched, agent)
		}
	}
	require.Len(f.T, touched, 1)
	require.Equal(f.T, touched, event.Agents, event.Summary)
	f.Run("rollout", "abort", id)
}

func startByCLI(f *fleet, c *badChange, version string) string {
	c.publish(version)
	command := map[api.Kind][]string{
		api.KindInstall:     {"rollout", "create", c.artifact, "--version", version},
		api.KindUpdateAgent: {"agents", "update", "--version", version},
		api.KindReboot:      {"agents", "reboot", "--yes"}, // only answers the question
	}[c.kind]
	var made api.Rollout
	f.RunJSON(&made, slices.Concat(command, []string{"--to", f.selector()})...)
	return made.ID
}

func startByAPI(f *fleet, c *badChange, version string) string {
	return post(f, c, version, map[string]any{"kind": c.kind})
}

// startByDashboard sends what the form of a new rollout does if the operator has chosen only the version and the machines.
func startByDashboard(f *fleet, c *badChange, version string) string {
	kind := c.kind
	if kind == api.KindUpdateAgent { // the form installs the agent like any other artifact
		kind = api.KindInstall
	}
	return post(f, c, version, map[string]any{"kind": kind, "plan": map[string]any{}})
}

// post completes a request, and sends it as JSON that no Go type has filled in. It signs with an operator's key, as the
// dashboard does.
func post(f *fleet, c *badChange, version string, body map[string]any) string {
	c.publish(version)
	id := f.name + "-" + version
	body["id"], body["selector"] = id, map[string]any{"labels": map[string]string{fleetLabel: f.name}}
	if c.artifact != "" {
		body["artifact"], body["version"] = c.artifact, version
	}
	require.NoError(f.T, f.operator.Do(f.T.Context(), http.MethodPost, "/v1/rollouts", body, &api.Rollout{}))
	return id
}
