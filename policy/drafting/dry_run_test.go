package drafting

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestRefusalOfAReleasedAgentIsCountedOnce(t *testing.T) {
	both := []string{"till-1", "till-2"}
	answer := Answer{PatchGroup: api.PatchGroup{Agents: 2, Members: both, Online: both}}
	refusal := &api.Failure{Message: "the service of the agent may not change the system: write to /usr"}
	for range 2 {
		answer.noteRefusals([]api.Command{{AgentID: "till-1"}, {AgentID: "till-2", Failure: refusal}, {AgentID: "other", Failure: refusal}})
	}
	require.Equal(t, []string{"till-2"}, answer.refused)
	require.Equal(t, api.PatchGroup{Agents: 1, Members: []string{"till-1"}, Online: both}, answer.PatchGroup)
}
