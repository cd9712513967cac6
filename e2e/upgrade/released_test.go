package upgrade

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/compat"
	"redflag/e2e/harness"
	"redflag/internal/testing/testport"
)

// released is a cluster of three nodes and two agents whose data a released version has stored.
type released struct {
	*harness.Mesh
	version string
	nodes   []node
}

// node has the addresses at which a node listens.
type node struct{ id, region, mesh, api string }

// recordedNodes are part of the data, so only one recording can be open at a time.
var recordedNodes = []node{
	{"eu1", "eu-west", "127.0.0.1:28010", "127.0.0.1:28011"},
	{"us1", "us-east", "127.0.0.1:28020", "127.0.0.1:28021"},
	{"ap1", "ap-south", "127.0.0.1:28030", "127.0.0.1:28031"},
}

// newReleased returns a cluster that has no data yet.
func newReleased(t *testing.T, version string) released {
	t.Helper()
	m := harness.NewMesh(t)
	m.Env = []string{"REDFLAG_CREDENTIAL=" + m.Path("eu1", "operator.json"), "REDFLAG_PLAIN_KEYS=false", "REDFLAG_PASSPHRASE=" + compat.Passphrase}
	return released{m, version, slices.Clone(recordedNodes)}
}

// newAtFreePorts is newReleased for a cluster that is not recorded, and so can run beside others.
func newAtFreePorts(t *testing.T, version string) released {
	t.Helper()
	r := newReleased(t, version)
	r.Env = append(r.Env, "REDFLAG_PLAIN_KEYS=true", "REDFLAG_PASSPHRASE=") // each use of a passphrase takes a second
	for i := range r.nodes {
		r.nodes[i].mesh, r.nodes[i].api = testport.Addr(t), testport.Addr(t)
	}
	return r
}

// unpackReleased returns a cluster with the data of some archives of a release.
func unpackReleased(t *testing.T, version string, archives ...string) released {
	t.Helper()
	r := newReleased(t, version)
	for _, archive := range archives {
		require.NoError(t, compat.Unpack(compat.File(version, archive), r.Dir))
	}
	return r
}

// copyFor returns a cluster for a subtest, with the same binary and a copy of the data.
func (r released) copyFor(t *testing.T) released {
	t.Helper()
	c := newReleased(t, r.version)
	c.Bin = r.Bin
	out, err := harness.CommandOn(t.Context(), nil, "cp", "-pRP", r.Dir+"/.", c.Dir).CombinedOutput() // os.CopyFS loses times and modes
	require.NoError(t, err, "%s", out)
	return c
}

// compatFile returns the path of a list of commands.
func compatFile(name string) string { return filepath.Join("..", "compat", name) }

// returnToRecording makes all processes run as if on the machine of the recording, an hour after it,
// and returns how far their clock is ahead of this machine's.
func (r released) returnToRecording() time.Duration {
	var agent api.Agent
	require.NoError(r.T, harness.ReadJSON(r.Path("dump", "agent-kiosk-1.json"), &agent))
	shift := time.Until(harness.Must(compat.OpenedAt(r.Dir)))
	var err error
	r.Bin, err = compat.BuildAsRecorded(r.T.Context(), r.T.TempDir(), shift, agent.Machine)
	require.NoError(r.T, err)
	return shift
}

func (r released) startNode(n node, extra ...string) *harness.Proc {
	return r.Start(n.id, append([]string{
		"node", "--id", n.id, "--region", n.region, "--data-dir", r.Path(n.id), "--mesh-listen", n.mesh, "--api-listen", n.api,
	}, extra...)...)
}

func (r released) startAgent(id string, extra ...string) *harness.Proc {
	args := []string{"agent", "--id", id, "--region", "eu-west", "--data-dir", r.Path(id)}
	for _, n := range r.nodes[:min(2, len(r.nodes))] {
		args = append(args, "--node", n.mesh)
	}
	return r.Start(id, append(args, extra...)...)
}

// openNodes does what an operator must do to run today's version on the data of the nodes, and returns the nodes that serve.
func (r released) openNodes() []node {
	r.T.Helper()
	if r.version == compat.Newest {
		r.startNodes()
		return r.nodes
	}
	r.recoverFirstNode()
	r.nodes = r.nodes[:1]
	r.awaitNodes()
	return r.nodes
}

// startNodes starts the nodes, and waits until they have a leader.
func (r released) startNodes() (running []*harness.Proc) {
	r.T.Helper()
	for _, n := range r.nodes {
		running = append(running, r.startNode(n))
	}
	r.awaitNodes()
	return running
}

func (r released) awaitNodes() {
	r.T.Helper()
	r.Eventually("the nodes reach each other", func() bool {
		out, _, _ := r.Try("health", "--json") // health exits non-zero if there are warnings
		return strings.Count(out, `"serving": true`) == len(r.nodes) && !strings.Contains(out, `"alive": false`)
	})
}

// openAgents starts the recorded agents, and waits until they have polled.
func (r released) openAgents() (running []*harness.Proc) {
	r.T.Helper()
	for _, dir := range harness.Must(filepath.Glob(r.Path("kiosk-?"))) {
		running = append(running, r.startAgent(filepath.Base(dir)))
	}
	r.awaitPolls(len(running))
	r.Eventually("the leader chooses a coordinator for each region", func() bool {
		out, _, err := r.Try("regions", "--json")
		return err == nil && strings.Count(out, `"coordinator"`) >= len(r.nodes)
	})
	return running
}

func (r released) awaitPolls(agents int) {
	r.T.Helper()
	r.Eventually("the agents of "+r.version+" poll", func() bool {
		out, _, err := r.Try("agents", "--json")
		return err == nil && strings.Count(out, `"last_poll"`) == agents
	})
}
