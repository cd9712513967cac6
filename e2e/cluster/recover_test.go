package cluster

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/base/telemetry"
)

// TestRecoveredNodeServes: two of three nodes are gone for good. The third one,
// recovered, has all that was written, and takes new work.
func TestRecoveredNodeServes(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	procs := m.Cluster()
	m.Agent("a1", "eu", procs["n1"])
	m.Publish("1.0.0", harness.Random(1, 1<<20))
	before := m.RollOut("--version", "1.0.0", "--to", "all")
	m.Eventually("n1 leads, or follows and has all", func() bool {
		return strings.Contains(m.Run("rollout", "show", before.ID, "--server", procs["n1"].Runtime.API), "done")
	})

	procs["n2"].Kill()
	procs["n3"].Kill()
	m.Eventually("no majority is left", func() bool {
		_, errOut, err := m.Try("settings", "set", "poll.failing=2s", "--server", procs["n1"].Runtime.API)
		return err != nil && strings.Contains(errOut, "no leader")
	})
	_, errOut, err := m.Try("node", "recover", "--data-dir", m.Path("n1"))
	require.Error(t, err)
	require.Contains(t, errOut, "stop it first")
	procs["n1"].Stop()
	_, errOut, err = m.Try("node", "recover", "--data-dir", m.Path("n1"))
	require.Error(t, err, "it asks first")
	require.Contains(t, errOut, "pass --yes")
	require.Contains(t, m.Run("node", "recover", "--data-dir", m.Path("n1"), "--yes"), "only voter")
	procs["n1"].Start()
	m.Eventually("n1 leads alone", func() bool {
		out, _, err := m.Try("nodes", "--json")
		return err == nil && strings.Contains(out, `"leader": true`)
	})

	require.Equal(t, "succeeded", m.CommandOf(before, "a1").State, "the old command is there")
	m.AwaitLog("a1", "revocation list changed") // it would obey the lost nodes if they returned
	for _, lost := range []string{"n2", "n3"} {
		m.Run("nodes", "remove", lost)
	}
	require.Len(t, m.Nodes(procs["n1"]), 1)
	m.Publish("2.0.0", harness.Random(2, 1<<20))
	require.Equal(t, "succeeded", m.CommandOf(m.RollOut("--version", "2.0.0", "--to", "all"), "a1").State)
}

// TestReadReplicaServesAgents: a node without a vote in a far region is all that
// an agent there knows. It gets its work from it, and what it says reaches
// everybody.
func TestReadReplicaServesAgents(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Found()
	token := m.Run("token", "create", "--kind", "node")
	far := m.Node("far", "ap", "--join", m.First.Runtime.Mesh, "--token", token, "--network", "wan", "--non-voter")
	role := func() string { return m.Run("nodes") }
	m.Eventually("it is a member without a vote", func() bool { return strings.Contains(role(), "non-voter") })
	m.Agent("a1", "ap", far)
	m.Publish("1.0.0", harness.Random(1, 1<<20))
	r := m.RollOut("--version", "1.0.0", "--to", "all")
	require.Equal(t, "succeeded", m.CommandOf(r, "a1").State)
	m.AwaitLog("far", telemetry.MessageReportCommitted)
	require.NotContains(t, m.Log("n1"), telemetry.MessageReportCommitted)
	require.Contains(t, m.Run("rollout", "show", r.ID, "--server", far.Runtime.API), "done", "it knows what came of it")
	require.Equal(t, 1, m.Voters(m.First))
}
