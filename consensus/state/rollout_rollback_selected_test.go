package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func named(agents ...int) (s api.Selector) {
	for _, i := range agents {
		s.Agents = append(s.Agents, agentName(i))
	}
	return s
}

// undoSelected rolls back a rollout on selected agents, of which holders have its version.
func (r *rig) undoSelected(id, rolloutID string, selector api.Selector, holders ...uint32) {
	r.Helper()
	of, _ := r.Rollout(rolloutID)
	e, err := NewRollback(api.RollbackRequest{ID: id, Selector: &selector}, of, nil)
	require.NoError(r, err)
	e.Members = bitmapOf(holders...)
	r.must(e)
}

func TestRollbackOfSelectedMachinesLetsTheOthersGoOn(t *testing.T) {
	r := versions(t, 4)
	r.must(artifact("app", "3.0.0", 3), version("r3", "3.0.0"))
	r.finishes("r3", 0, api.StateSucceeded, "")
	r.must(lease(agentName(2), "r3:"+agentName(2)))
	r.undoSelected("back", "r3", named(0, 1, 2), 0)
	require.Equal(t, api.StateCancelled, r.state("r3:"+agentName(1)))
	require.Equal(t, []string{"r3:" + agentName(2)}, r.CommandsToCancel(agentName(2), 0))
	require.Equal(t, "2.0.0 by r2", r.desired(1, "2.0.0"))
	r.reopened()

	r.must(resumeOf("r3"))
	r.finishes("back", 0, api.StateSucceeded, "")
	require.Equal(t, "2.0.0 by r2", r.desired(0, "2.0.0"), "a resume for the others does not overrule the rollback")
	r.finishes("r3", 3, api.StateSucceeded, "")
	r.must(enrol(agentName(4), "eu", "t1", nil))
	require.Equal(t, "3.0.0 by r3", r.desired(4, ""))

	r.must(report(agentName(2), says("late", "r3:"+agentName(2), api.StateSucceeded)))
	require.Equal(t, "r2", r.returns(2, "3.0.0"), "it had begun already")
}

func TestRollbackThatSelectsAllMachinesEndsTheRollout(t *testing.T) {
	r := versions(t, 2)
	r.undoSelected("back", "r2", named(0, 1), 0, 1)
	r.must(enrol(agentName(2), "eu", "t1", nil))
	require.Equal(t, "1.0.0 by r1", r.desired(2, ""))
}

func TestRollbackOfSelectedMachinesBlocksTheSetOnlyThere(t *testing.T) {
	r := held(t, 2)
	r.rollsOutSet("a", setWith("openssl 2"))
	r.rollsOutSet("b", setWith("openssl 2", "curl 2"))
	r.installsSet("a", 0, api.StateSucceeded, changing(0))
	r.undoSelected("back", "a", named(0), 0)
	require.NotEmpty(t, r.waitCode("b", 0))
	require.Empty(t, r.waitCode("a", 1))
	require.Empty(t, r.waitCode("b", 1))
}

func TestOperatorWithAScopeRollsBackOwnMachinesOfAWiderRollout(t *testing.T) {
	g := govern(t)
	kiosks := &api.Selector{Labels: map[string]string{"role": "kiosk"}}
	kim := g.operator("kim", api.OperatorRuns, kiosks)
	of, _ := g.Rollout("r1")
	ask := api.RollbackRequest{ID: "back", Selector: &everybody}
	rollBack := func(ask api.RollbackRequest, scope *api.Selector, members ...uint32) error {
		e, err := NewRollback(ask, of, scope)
		require.NoError(t, err)
		e.Members, e.CreatedBy = bitmapOf(members...), "kim"
		return g.proposes(g.request(kim, "POST", "/v1/rollouts/r1/rollback", ask), e)
	}
	require.Error(t, rollBack(api.RollbackRequest{ID: "back"}, kiosks, 0), "the whole rollout")
	require.Error(t, rollBack(ask, nil, 0), "a selector beyond the scope")
	require.Error(t, rollBack(ask, kiosks, 0, 1), "a member beyond the scope")
	require.Error(t, g.proposes(g.request(g.founder, "POST", "/v1/rollouts/r1/rollback", ask), CancelRollout{"r1"}), "an abort that nobody has asked for")
	require.NoError(t, rollBack(ask, kiosks, 0))
	require.Equal(t, api.StateCancelled, g.state("r1:a4"))
	require.Equal(t, api.StatePending, g.state("r1:a2"))
}

func TestRollbackOfSelectedMachinesWaitsForTheLastNode(t *testing.T) {
	r := newRig(t)
	r.must(firstNode, announce("n1", Floor))
	require.True(t, r.IsTooNewChange(CreateRollout{OnlySelected: true}))
	require.False(t, r.IsTooNewChange(CreateRollout{}))
}

func TestRollbackOfOneMachineAbortsNoWiderRollout(t *testing.T) {
	r := held(t, 2)
	r.must(rollout("one", named(0)))
	r.finishes("one", 0, api.StateSucceeded, "")
	r.must(rollout("all", everybody))
	r.undoSelected("back", "one", named(0), 0)
	require.Equal(t, api.RolloutRunning, r.rolloutState("all"))
	require.Empty(t, r.waitCode("all", 1))
	require.NotEmpty(t, r.waitCode("all", 0))
}

func TestRollbackOfOneMachineBlocksNoOther(t *testing.T) {
	r := held(t, 2)
	r.must(r.publishesSet("a", setWith("openssl 2")), setRollout("a", "a", named(0)))
	r.rollsOutSet("b", setWith("openssl 2", "curl 2"))
	r.installsSet("a", 0, api.StateSucceeded, changing(0))
	r.undoSelected("back", "a", named(0), 0)
	require.NotEmpty(t, r.waitCode("b", 0))
	require.Empty(t, r.waitCode("b", 1))
	x := r.Machine.index
	require.Equal(t, []uint32{0}, x.agentsUnderBlock(x.blocks[0]).ToArray(), "the listings know it too")
}

func TestResumeOverrulesNoRollbackForAMachineThatHadBegun(t *testing.T) {
	r := versions(t, 3)
	r.must(artifact("app", "3.0.0", 3), version("r3", "3.0.0"))
	id := "r3:" + agentName(0)
	r.must(lease(agentName(0), id))
	r.undoSelected("back", "r3", named(0, 1))
	refusal := says("refusal", id, api.StateRunning)
	refusal.CancelRefused = "the install has begun"
	r.must(report(agentName(0), refusal))
	require.Empty(t, r.CommandsToCancel(agentName(0), 0))
	require.True(t, r.UndoneIn("r3").IsEmpty())

	r.must(resumeOf("r3"), report(agentName(0), says("end", id, api.StateSucceeded)))
	require.Equal(t, "2.0.0 by r2", r.desired(1, "2.0.0"))
	require.NotEmpty(t, r.returns(0, "3.0.0"))
}

func TestLabelLiftsNoBlockOfARollback(t *testing.T) {
	canary := api.Selector{Labels: map[string]string{"ring": "canary"}}
	r := held(t, 2)
	r.must(LabelAgent{AgentID: agentName(0), Set: canary.Labels})
	r.rollsOutSet("a", setWith("openssl 2"))
	r.rollsOutSet("b", setWith("openssl 2", "curl 2"))
	r.installsSet("a", 0, api.StateSucceeded, changing(0))
	r.undoSelected("back", "a", canary, 0)
	r.finishes("back", 0, api.StateSucceeded, "")
	r.must(LabelAgent{AgentID: agentName(0), Set: map[string]string{"ring": "none"}})
	require.NotEmpty(t, r.waitCode("b", 0))
	require.Empty(t, r.waitCode("b", 1))
	x := r.Machine.index
	require.Equal(t, []uint32{0}, x.agentsUnderBlock(x.blocks[0]).ToArray(), "the listings know it too")
}

func TestLateMachinesKeepThePlanOfTheirOwnRollback(t *testing.T) {
	r := versions(t, 3)
	of, _ := r.Rollout("r2")
	for i, plan := range []api.Plan{{PerSite: 1}, {AtOnce: true, NoTurns: true}} {
		e, err := NewRollback(api.RollbackRequest{ID: "back-" + agentName(i), Selector: new(named(i)), Plan: plan}, of, nil)
		require.NoError(t, err)
		e.Members = bitmapOf()
		r.must(e)
	}
	r = fromSnapshot(t, r)
	for i, perSite := range []int{1, 0} {
		r.must(FollowUp{AgentID: agentName(i), Artifact: "app", Undoes: "2.0.0"})
		id, _, _ := api.SplitCommandID(r.Pending(agentName(i), nil, 0)[0].ID)
		late, _ := r.Rollout(id)
		require.Equal(t, perSite, late.Plan.PerSite)
		require.False(t, late.Plan.AtOnce)
	}
}
