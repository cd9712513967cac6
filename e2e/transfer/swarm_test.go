package transfer

import (
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/p2p/infodict"
)

// TestKilledAgentFetchesTheRest kills an agent in the middle of a download, and
// counts at the node what it sent in all.
func TestKilledAgentFetchesTheRest(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	a1 := m.Agent("a1", "eu", n1, "--download-limit", "8mbit")
	payload := make([]byte, 8<<20)
	_, _ = rand.Read(payload)
	m.Publish("1.0.0", payload)
	var r harness.Rollout
	m.RunJSON(&r, harness.AllAtOnce("rollout", "create", "app", "--version", "1.0.0", "--to", "all")...)
	swarm := func() (node, agent api.SwarmMember) {
		var s api.Swarm
		m.RunJSON(&s, "swarm", "show", r.ID)
		require.EqualValues(t, len(payload), s.Length)
		for _, member := range s.Members {
			if member.Node {
				node = member
			} else {
				agent = member
			}
		}
		return node, agent
	}
	m.Eventually("a third of the payload is there", func() bool {
		_, agent := swarm()
		return agent.Transfer.Done >= int64(len(payload)/3)
	})
	a1.Kill()
	a1.Start()
	r = m.AwaitRollout(r.ID)
	require.Equal(t, 1, r.Counts["succeeded"])
	require.Equal(t, string(payload), m.Installed("a1"))
	m.Eventually("the agent tells that it is complete", func() bool { _, agent := swarm(); return agent.Complete() })

	node, agent := swarm()
	piece := infodict.PieceLengthFor(int64(len(payload)))
	extra := node.Transfer.ToPeers - int64(len(payload))
	t.Logf("the node sent %d bytes more than the payload, %.1f pieces", extra, float64(extra)/float64(piece))
	require.LessOrEqual(t, extra, 2*piece, "a killed agent fetches two pieces again at most")
	require.NotEmpty(t, agent.Sources, "it was killed before it had all")
	require.Equal(t, "n1", agent.Sources[0].ID)
	require.Equal(t, api.Rate(8_000_000), agent.Download.Cap)
	text := m.Run("swarm", "show", r.ID)
	require.Contains(t, text, "1 of 1 agents have the payload")
	require.Contains(t, text, "n1 -> a1")
}
