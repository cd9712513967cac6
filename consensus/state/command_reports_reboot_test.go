package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/failures"
)

func TestMachineThatStaysUpIsReplacedAsTheCanary(t *testing.T) {
	for message, want := range map[string]api.RolloutState{
		failures.RebootDeferred + "a disk asks for a passphrase": api.RolloutRunning,
		failures.RebootNotAllowed:                                api.RolloutRunning,
		"a hook has failed":                                      api.RolloutHalted,
	} {
		r := held(t, 4)
		r.must(CreateRollout{ID: "r1", Kind: api.KindReboot, Selector: api.Selector{All: true}, Plan: &api.Plan{NoSiteLimit: true}}.WithDefaults(Level))
		first := r.released(4)[0]
		id := api.CommandID("r1", agentName(first))
		said := says("refused", id, api.StateFailed)
		said.Failure = &api.Failure{Class: api.ErrorRefused, Message: message}
		r.must(lease(agentName(first), id), report(agentName(first), said))
		require.Equal(t, want, r.shown().State, message)
		if want == api.RolloutRunning {
			require.Equal(t, 1, r.shown().Counts[api.StateKeptBack])
			require.Len(t, r.released(4), 1, "the machine has proved nothing")
		}
	}
}

func TestForceIsPartOfTheSignedRequest(t *testing.T) {
	g := govern(t)
	ask := api.CreateRolloutRequest{ID: "r2", Kind: api.KindReboot, Selector: api.Selector{All: true}}
	forced := ask
	forced.Plan.Force = true
	e, err := NewRollout(forced, nil)
	require.NoError(t, err)
	e.CreatedBy = api.Founder
	require.Equal(t, Level, e.level())
	require.Equal(t, api.CodeDenied, api.CodeOf(g.proposes(g.request(g.founder, "POST", "/v1/rollouts", ask), e.WithDefaults(Level))))
	require.NoError(t, g.proposes(g.request(g.founder, "POST", "/v1/rollouts", forced), e.WithDefaults(Level)))
}
