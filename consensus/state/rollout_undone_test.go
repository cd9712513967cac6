package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestRollbackHoldsBackOtherRolloutsOfItsVersion(t *testing.T) {
	eu := api.Selector{Regions: []string{"eu"}}
	rollbacks := map[string]func(*rig){
		"of a rollout": func(r *rig) { r.undoSelected("back", "some", eu, 0) },
		"of machines": func(r *rig) {
			r.must(CreateRollout{ID: "back", Kind: api.KindRollback, Artifact: "app", Selector: eu})
			r.finishes("back", 1, api.StateSucceeded, "")
		},
	}
	for name, rollBack := range rollbacks {
		for again, decision := range map[string]body{"all": ChangeRollout{ID: "all", Action: api.RolloutResume}, "new": version("new", "1.0.0")} {
			t.Run(name+", "+again, func(t *testing.T) {
				r := held(t, 4)
				r.must(version("all", "1.0.0"), rollout("some", everybody))
				r.finishes("some", 0, api.StateSucceeded, "")
				rollBack(r)
				r.refuses(api.CodeConflict, lease(agentName(1), "all:"+agentName(1)))
				r.finishes("back", 0, api.StateSucceeded, "")
				r.reopened()
				require.Equal(t, []int{2, 3}, r.due(4))

				r.must(decision)
				r.finishes(again, 0, api.StateSucceeded, "")
				require.Equal(t, "1.0.0 by "+again, r.desired(0, "1.0.0"))
			})
		}
	}
}

func TestCommandThatIsHeldBackDelaysNoRollback(t *testing.T) {
	r := versions(t, 2)
	r.must(version("again", "2.0.0"))
	r.undo("back", "r2", everybody, agentName(0))
	r.finishes("back", 0, api.StateSucceeded, "")
	r.must(FollowUp{AgentID: agentName(1), Artifact: "app", Undoes: "2.0.0"})
	require.Equal(t, api.KindRollback, r.Pending(agentName(1), nil, 0)[0].Kind)
}
