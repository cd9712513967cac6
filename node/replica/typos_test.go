package replica_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/replica/replicatest"
)

// A name that no agent has may be a typo.
func TestUnknownNames(t *testing.T) {
	r := replicatest.New(t)
	r.Enrol("a1")
	r.Enrol("a2")
	r.Must(state.TypeLabelAgent, state.LabelAgent{AgentID: "a1", Set: map[string]string{"role": "till"}})
	r.Must(state.TypeMoveAgent, state.MoveAgent{AgentID: "a2", Region: "us"})

	s, err := api.ParseSelector("region:eu,su", "label:role=till,til", "agent:a1,a9")
	require.NoError(t, err)
	require.Equal(t, []string{"no agent is in the region su: did you mean us?", "there is no agent a9", "no agent has the label role=til: did you mean role=till?"}, r.Unknown(t.Context(), s))
	require.Equal(t, []string{"the region eus has no node and no other agent: did you mean eu?"}, r.UnknownRegion("eus", "a1"))
	require.Empty(t, r.UnknownRegion("eu", "a1"))
	require.Len(t, r.UnknownRegion("us", "a2"), 1, "it is the only one there")
}
