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

func TestLabelBringsNoRolledBackVersionBack(t *testing.T) {
	ring := func(name string) api.Selector { return api.Selector{Labels: map[string]string{"ring": name}} }
	moves := func(to string) LabelAgent {
		return LabelAgent{AgentID: agentName(0), Set: map[string]string{"ring": to}}
	}
	ofRing := func(id string) CreateRollout {
		e := version(id, "2.0.0")
		e.Selector = ring(id)
		return e
	}
	for name, rollBack := range map[string]func(*rig){
		"of the rollout":   func(r *rig) { r.undo("back", "canary", ring("canary"), agentName(0)) },
		"of a label":       func(r *rig) { r.undoSelected("back", "beta", ring("canary"), 0) },
		"outside its ring": func(r *rig) { r.must(moves("none")); r.undoSelected("back", "canary", named(0), 0) },
		"without a rollout": func(r *rig) {
			r.must(CreateRollout{ID: "back", Kind: api.KindRollback, Artifact: "app", Selector: ring("canary")})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := held(t, 2)
			r.must(moves("canary"), LabelAgent{AgentID: agentName(1), Set: map[string]string{"ring": "beta"}}, version("r1", "1.0.0"))
			r.finishes("r1", 0, api.StateSucceeded, "")
			r.finishes("r1", 1, api.StateSucceeded, "")
			r.must(ofRing("beta"))
			r.finishes("beta", 1, api.StateSucceeded, "")
			r.must(ofRing("canary"))
			r.finishes("canary", 0, api.StateSucceeded, "")
			rollBack(r)
			r.finishes("back", 0, api.StateSucceeded, "")
			r = fromSnapshot(t, r)
			for _, to := range []string{"beta", "canary"} {
				r.must(moves(to))
				require.Equal(t, "1.0.0 by r1", r.desired(0, "1.0.0"), to)
			}
			r.must(version("again", "2.0.0"))
			require.Contains(t, r.desired(0, "1.0.0"), "2.0.0 by again")
		})
	}
}

func TestLabelRevivesNoRollbackOfAVersionThatWasInstalledAgain(t *testing.T) {
	canary := api.Selector{Labels: map[string]string{"ring": "canary"}}
	r := held(t, 1)
	r.must(LabelAgent{AgentID: agentName(0), Set: canary.Labels}, version("r1", "1.0.0"))
	r.finishes("r1", 0, api.StateSucceeded, "")
	installs := func(id string) {
		e := version(id, "2.0.0")
		e.Selector = canary
		r.must(e)
		r.finishes(id, 0, api.StateSucceeded, "")
	}
	installs("first")
	r.undo("back", "first", canary, agentName(0))
	r.finishes("back", 0, api.StateSucceeded, "")
	installs("again")
	r.must(LabelAgent{AgentID: agentName(0), Set: map[string]string{"ring": "none"}})
	require.Empty(t, r.returns(0, "2.0.0"))
}
