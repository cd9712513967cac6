//go:build linux

package rollouts

import (
	"net/http"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

const (
	fleetSize  = 3
	fleetLabel = "fleet"
)

// fleet is the machines of a cluster that have its name as a label.
type fleet struct {
	*harness.Mesh

	operator *api.Client // long waits use it, because it starts no process
	name     string
	agents   []string
	roots    map[string]*harness.PrivateRoot // by agent
}

// newFleet returns a fleet that has no machines yet.
func newFleet(t *testing.T, cluster *harness.Mesh, name string) *fleet {
	t.Helper()
	own := *cluster
	own.T = t
	operator, err := api.LoadClient(cluster.Path("n1", "operator.json"))
	require.NoError(t, err)
	return &fleet{Mesh: &own, operator: operator, name: name, roots: map[string]*harness.PrivateRoot{}}
}

func (f *fleet) selector() string { return "label:" + fleetLabel + "=" + f.name }

// add makes an enrolled agent a member. root is nil for an agent that has none.
func (f *fleet) add(agent string, root *harness.PrivateRoot, labels ...string) {
	f.Retry(agent+" has its labels", append([]string{"agents", "label", agent, fleetLabel + "=" + f.name}, labels...)...)
	f.agents, f.roots[agent] = append(f.agents, agent), root
}

// startRoots gives the fleet its machines, and returns the first one for the operator's commands.
func (f *fleet) startRoots(agentFlags ...string) *harness.PrivateRoot {
	for i := range fleetSize {
		agent := f.name + "-" + strconv.Itoa(i+1)
		f.add(agent, harness.NewPrivateSystem(f.Mesh, nil, "/", agent, append([]string{"--swarm-listen", "127.0.0.1:0"}, agentFlags...)...))
	}
	return f.roots[f.agents[0]]
}

// subtest makes the failures of the fleet's commands those of a subtest.
func (f *fleet) subtest(name string, test func()) {
	parent := f.T
	defer func() { f.T = parent }()
	parent.Run(name, func(t *testing.T) {
		f.T = t
		test()
	})
}

// installFirst installs version 1 of an artifact on all machines at once.
func (f *fleet) installFirst(artifact string) {
	made := f.Finish("rollout", "create", artifact, "--version", "1", "--to", f.selector(), "--wave", "100%", "--per-site", "0", "--soak", "0", "--no-retry")
	require.Equal(f.T, len(f.agents), made.Counts["succeeded"], f.Run("rollout", "show", made.ID))
}

// await waits until a rollout is as wanted. If it never is, the test's log shows the rollout.
func (f *fleet) await(id, what string, wanted func(*api.Rollout) bool) (r api.Rollout) {
	f.T.Helper()
	isWanted := false
	defer func() {
		if !isWanted {
			shown, _, _ := f.Try("rollout", "show", id)
			commands, _, _ := f.Try("commands", "--rollout", id)
			f.T.Log(shown + commands)
		}
	}()
	f.Eventually(what, func() bool {
		r = api.Rollout{}
		require.NoError(f.T, f.operator.Do(f.T.Context(), http.MethodGet, "/v1/rollouts/"+id, nil, &r))
		isWanted = wanted(&r)
		require.True(f.T, isWanted || !r.IsOver(), "the rollout is over before %s", what)
		return isWanted
	})
	return r
}

func (f *fleet) awaitHalt(id string) api.Rollout {
	f.T.Helper()
	return f.await(id, "it halts", halted)
}

// awaitEvent waits for an unresolved event about a rollout.
func (f *fleet) awaitEvent(kind api.EventKind, rollout string) api.FleetEvent {
	f.T.Helper()
	var events []api.FleetEvent
	i := -1
	f.Eventually("there is an event "+string(kind), func() bool {
		f.RunJSON(&events, "events")
		i = slices.IndexFunc(events, func(e api.FleetEvent) bool { return e.Kind == kind && e.Rollout == rollout })
		return i >= 0
	})
	return events[i]
}
