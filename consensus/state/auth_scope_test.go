package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// Every node checks the scope, so a stolen one cannot turn a request on a rollout that reaches further.
func TestOperatorsSteerWithinTheirScope(t *testing.T) {
	g := govern(t)
	eu := api.Selector{Regions: []string{"eu"}}
	sam := g.operator("sam", api.OperatorRuns, &eu)
	create := func(id string, s api.Selector) {
		ask := api.CreateRolloutRequest{ID: id, Kind: api.KindScan, Selector: s}
		e, err := NewRollout(ask, nil)
		require.NoError(t, err)
		e.CreatedBy = api.Founder
		require.NoError(t, g.proposes(g.request(g.founder, "POST", "/v1/rollouts", ask), e))
	}
	create("region", eu)
	create("named", api.Selector{Agents: []string{"a1", "a2"}})
	create("tills", api.Selector{Labels: map[string]string{"role": "till"}}) // all in eu today, but not for ever
	create("mixed", api.Selector{Agents: []string{"a1", "a4"}})
	for id, may := range map[string]bool{"region": true, "named": true, "tills": false, "mixed": false, "r1": false} {
		for _, action := range []api.RolloutAction{api.RolloutPause, api.RolloutResume} {
			err := g.proposes(g.request(sam, "POST", "/v1/rollouts/"+id+"/"+string(action), api.ChangeRolloutRequest{}), ChangeRollout{ID: id, Action: action})
			require.Equal(t, may, err == nil, "%s %s: %v", action, id, err)
		}
		err := g.proposes(g.request(sam, "POST", "/v1/commands/"+id+":a2/cancel", nil), CancelCommand{id + ":a2"})
		require.Equal(t, id != "mixed", err == nil, "cancel the command that a2 has of %s: %v", id, err)
		err = g.proposes(g.request(sam, "POST", "/v1/commands/"+id+":a4/cancel", nil), CancelCommand{id + ":a4"})
		require.Equal(t, api.CodeDenied, api.CodeOf(err), id)
	}
}

func TestRetryOfAnUnknownCommandStartsNothing(t *testing.T) {
	g := govern(t)
	err := g.proposes(g.request(g.founder, "POST", "/v1/commands/typo:a1/retry", api.RetryRequest{}), rollout("evil", api.Selector{All: true}))
	require.Equal(t, api.CodeDenied, api.CodeOf(err))
}
