package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestWhoGoesBackAtOnce(t *testing.T) {
	night, err := api.ParseWindows("daily 02:00-03:00 UTC")
	require.NoError(t, err)
	for name, c := range map[string]struct {
		plan api.Plan
		want []uint32
	}{
		"the broken one":           {api.Plan{}, []uint32{1}},
		"all":                      {api.Plan{AtOnce: true}, []uint32{0, 1}},
		"none, with an own window": {api.Plan{Windows: night}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := versions(t, 2)
			r.must(artifact("app", "3.0.0", 3), version("r3", "3.0.0"))
			r.finishes("r3", 0, api.StateSucceeded, "")
			r.finishes("r3", 1, api.StateFailed, api.ErrorInstall)
			r.must(CreateRollout{ID: "back", Kind: api.KindRollback, Artifact: "app", Selector: everybody, RollbackOf: "r3", Members: bitmapOf(0, 1), Plan: &c.plan})
			var told []uint32
			for ordinal := range uint32(2) {
				command := r.Pending(agentName(int(ordinal)), nil, 0)[0]
				if r.AddCommandTerms(&command, Site{}); command.Terms.AtOnce {
					told = append(told, ordinal)
				}
			}
			require.Equal(t, c.want, told)
			require.ElementsMatch(t, c.want, r.Machine.index.goingBackAtOnce(&r.Machine.index.byID["back"].row, r.EnrolledAgents()).ToArray())
		})
	}
}

func TestOnlyAnAdminRollsBackAllAtOnce(t *testing.T) {
	g := govern(t)
	of, _ := g.Rollout("r1")
	ask := api.RollbackRequest{ID: "back", Plan: api.Plan{AtOnce: true}}
	rollBack := func(by api.OperatorKey) error {
		e, err := NewRollback(ask, of, nil)
		require.NoError(t, err)
		e.Members, e.CreatedBy = bitmapOf(0), by.Operator
		return g.proposes(g.request(by, "POST", "/v1/rollouts/r1/rollback", ask), e)
	}
	require.ErrorContains(t, rollBack(g.operator("olga", api.OperatorRuns, nil)), "needs the role admin")
	require.NoError(t, rollBack(g.founder))
}
