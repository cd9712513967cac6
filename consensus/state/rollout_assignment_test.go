package state

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// held returns a town with version 1.0.0 and 2.0.0 of app.
func held(tb testing.TB, n int) *rig {
	tb.Helper()
	r := town(tb, n)
	r.must(firstNode, announce("n1", Level), artifact("app", "2.0.0", 2))
	return r
}

// version returns a rollout of a version of app to all agents.
func version(id, version string) CreateRollout {
	e := rollout(id, api.Selector{All: true})
	e.Version = version
	return e
}

// finishes carries out the command of agent i in a rollout.
func (r *rig) finishes(rolloutID string, i int, s api.State, class api.ErrorClass) {
	r.Helper()
	id := api.CommandID(rolloutID, agentName(i))
	said := says("p-"+rolloutID, id, s)
	if class != "" {
		said.Failure = &api.Failure{Class: class}
	}
	r.must(lease(agentName(i), id), report(agentName(i), said))
}

// desired returns what agent i shall have of app, given what it has: "VERSION ROLLOUT", and
// the reason if the agent does not get a missing version now.
func (r *rig) desired(i int, has string) string {
	r.Helper()
	var installed []api.Installed
	if has != "" {
		installed = []api.Installed{{Name: "app", Version: has, SHA256: "ab"}}
	}
	out := "nothing"
	for _, d := range r.DesiredVersions(agentName(i), installed, false) {
		out = fmt.Sprintf("%s by %s", d.Version, d.Rollout)
		if d.Differs() && !d.Due {
			out += ": " + d.Reason
		}
	}
	return out
}

// An assignment holds after its rollout: for agents that enrol later, and for those that
// lose what they had. Each time the agent gets another command.
func TestAssignmentOutlivesItsRollout(t *testing.T) {
	r := held(t, 2)
	r.must(version("r1", "1.0.0"))
	require.Equal(t, "1.0.0 by r1: its command is not finished", r.desired(0, ""))
	r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(0), Artifact: "app"})
	r.finishes("r1", 0, api.StateSucceeded, "")
	r.finishes("r1", 1, api.StateSucceeded, "")
	require.Equal(t, api.RolloutDone, r.rolloutState("r1"))
	require.Empty(t, r.DesiredVersions(agentName(0), []api.Installed{{Name: "app", Version: "1.0.0", SHA256: "ab"}}, true))

	r.must(enrol(agentName(2), "eu", "t1", nil))
	require.Equal(t, "1.0.0 by r1", r.desired(2, ""))
	r.must(FollowUp{AgentID: agentName(2), Artifact: "app"}, FollowUp{AgentID: agentName(0), Artifact: "app"})
	r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(2), Artifact: "app"})
	follow, ok := r.Rollout("r1.1")
	require.True(t, ok)
	require.Equal(t, "r1", follow.FollowUpOf)
	require.Equal(t, 2, follow.Agents, "both are in one rollout")
	r.reopened()
	r.finishes("r1.1", 0, api.StateSucceeded, "")
	r.must(FollowUp{AgentID: agentName(0), Artifact: "app"}) // the agent lost the files again
	require.Equal(t, []string{"r1.2:agent-000000"}, ids(r.Pending(agentName(0), nil, 0)), "a command is executed once, so this is another one")
	r.reopened()
	r.refuses(api.CodeNotFound, FollowUp{AgentID: "nobody", Artifact: "app"})
	r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(0), Artifact: "lib"})
	require.Equal(t, 3, r.Assignments()[0].Agents)
}

// While the waves of a new version open, each agent has the assignment of its wave.
func TestAssignmentsFollowTheWaves(t *testing.T) {
	r := held(t, 4)
	r.must(version("r1", "1.0.0"))
	for i := range 4 {
		r.finishes("r1", i, api.StateSucceeded, "")
	}
	r.must(planned(version("r2", "2.0.0"), api.Plan{Waves: []api.Wave{{Agents: 1}}}))
	first := r.due(4)[0]
	require.Contains(t, r.desired(first, "1.0.0"), "2.0.0 by r2")
	last := (first + 1) % 4
	require.Equal(t, "1.0.0 by r1", r.desired(last, ""), "it gets the old version back, not the new one")
	r.must(enrol(agentName(4), "eu", "t1", nil))
	require.Equal(t, "1.0.0 by r1", r.desired(4, ""))
	r.reopened()
	r.finishes("r2", first, api.StateSucceeded, "")
	require.Equal(t, "2.0.0 by r2", r.desired(4, ""), "the last wave is open")
	r.reopened()
}

// What an agent shall have after a rollback is the version before.
func TestRollbackReturnsToTheAssignmentBefore(t *testing.T) {
	r := held(t, 2)
	r.must(version("r1", "1.0.0"), version("r2", "2.0.0"))
	for i := range 2 {
		r.finishes("r1", i, api.StateSucceeded, "")
		r.finishes("r2", i, api.StateSucceeded, "")
	}
	back := rollout("b1", api.Selector{Regions: []string{"eu"}})
	back.Kind, back.Version = api.KindRollback, ""
	r.must(back)
	require.Contains(t, r.desired(0, "2.0.0"), "2.0.0 by r2", "it has not returned yet")
	r.finishes("b1", 0, api.StateSucceeded, "")
	require.Equal(t, "1.0.0 by r1", r.desired(0, "1.0.0"))
	require.Equal(t, "2.0.0 by r2", r.desired(1, "2.0.0"), "it is in us")
	r.must(enrol(agentName(2), "eu", "t1", nil))
	require.Equal(t, "1.0.0 by r1", r.desired(2, ""), "a new machine does not get the version that was rolled back")
	r.reopened()
}

// An agent on which the newest version failed has an older one, and a rollback undoes that.
func TestRollbackSkipsWhatFailed(t *testing.T) {
	r := held(t, 2)
	r.must(version("r1", "1.0.0"), version("r2", "2.0.0"), artifact("app", "3.0.0", 3), version("r3", "3.0.0"))
	for i := range 2 {
		r.finishes("r1", i, api.StateSucceeded, "")
		r.finishes("r2", i, api.StateSucceeded, "")
	}
	r.finishes("r3", 0, api.StateFailed, api.ErrorHealth)
	r.finishes("r3", 1, api.StateSucceeded, "")
	back := rollout("b1", api.Selector{All: true})
	back.Kind, back.Version = api.KindRollback, ""
	r.must(back)
	r.finishes("b1", 0, api.StateSucceeded, "")
	r.finishes("b1", 1, api.StateSucceeded, "")
	require.Equal(t, "1.0.0 by r1", r.desired(0, "1.0.0"))
	require.Equal(t, "2.0.0 by r2", r.desired(1, "2.0.0"))
	r.reopened()
}

// A version that failed is not installed again and again. What only the machine's
// circumstances prevented is tried again.
func TestFailedVersionWaitsForAnOperator(t *testing.T) {
	r := held(t, 3)
	r.must(version("r1", "1.0.0"))
	r.finishes("r1", 0, api.StateRolledBack, api.ErrorHealth)
	r.finishes("r1", 1, api.StateFailed, api.ErrorNetwork)
	require.Equal(t, "1.0.0 by r1: the install failed", r.desired(0, ""))
	r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(0), Artifact: "app"})
	require.Equal(t, "1.0.0 by r1", r.desired(1, ""))
	r.wait(20 * 24 * time.Hour) // the third machine was off
	require.Equal(t, api.RolloutDone, r.rolloutState("r1"))
	require.Equal(t, "1.0.0 by r1", r.desired(2, ""))
	r.reopened()

	again := enrol(agentName(0), "eu", "t1", nil)
	again.Agent.KeyID = hexDigest("a new disk")
	r.must(RevokeAgent{ID: agentName(0)}, WithdrawAgent{agentName(0)})
	require.Equal(t, "nothing", r.desired(0, ""))
	r.must(token("t2", api.TokenAgent, 9, nil))
	again.TokenID, again.TokenSecretHash = "t2", digest("t2")
	r.must(again)
	require.Equal(t, "1.0.0 by r1", r.desired(0, ""), "what the old machine had is forgotten")
	r.reopened()
}

// An aborted rollout assigns its version only to the agents that have it.
func TestAbortedRolloutAssignsWhatSucceeded(t *testing.T) {
	r := held(t, 4)
	r.must(version("r1", "1.0.0"), version("r2", "2.0.0"))
	r.finishes("r2", 0, api.StateSucceeded, "")
	late := api.CommandID("r2", agentName(1))
	r.must(lease(agentName(1), late), report(agentName(1), says("p1", late, api.StateRunning)), CancelRollout{"r2"})
	require.Equal(t, "2.0.0 by r2", r.desired(0, "2.0.0"))
	require.Contains(t, r.desired(1, "1.0.0"), "1.0.0 by r1")
	require.Contains(t, r.desired(2, "1.0.0"), "1.0.0 by r1")
	r.must(report(agentName(1), says("p2", late, api.StateSucceeded)))
	require.Equal(t, "2.0.0 by r2", r.desired(1, "2.0.0"), "it could not be stopped")
	r.must(enrol(agentName(5), "eu", "t1", nil))
	require.Equal(t, "1.0.0 by r1", r.desired(5, ""))
	r.reopened()
}

func TestUnassign(t *testing.T) {
	r := held(t, 1)
	r.must(version("r1", "1.0.0"))
	r.refuses(api.CodeConflict, Unassign{"r1"})
	r.finishes("r1", 0, api.StateSucceeded, "")
	r.must(Unassign{"r1"})
	require.Equal(t, "nothing", r.desired(0, ""))
	r.refuses(api.CodeNotFound, Unassign{"r1"})
	r.reopened()
}

// Assignments that newer ones replace for every agent do not pile up.
func TestReplacedAssignmentsAreDropped(t *testing.T) {
	r := held(t, 1)
	r.must(rollout("kept", api.Selector{Regions: []string{"mars", "us"}}))
	for n := range 10 {
		r.must(rollout(fmt.Sprintf("r%d", n), api.Selector{Regions: []string{"us"}}))
	}
	require.Len(t, r.Machine.index.assignments, 1+1+keptAssignments)
	r.reopened()
}

// One entry can open waves of two rollouts, of which the newer one drops the older one's
// assignment. All nodes must do that in the same order.
func TestWavesOpenInTheSameOrderEverywhere(t *testing.T) {
	staged := api.Plan{Waves: []api.Wave{{Agents: 1}, {Agents: 2}}}
	hash := func() string {
		r := held(t, 4)
		r.must(planned(version("old", "1.0.0"), staged))
		for n := range keptAssignments {
			r.must(version(fmt.Sprintf("r%d", n), "1.0.0"))
		}
		r.must(planned(version("new", "1.0.0"), api.Plan{Waves: staged.Waves[:1]}))
		var both Reports
		for _, id := range []string{"old", "new"} {
			agent := r.WorkingAgents(id, nil, 1)[0]
			command := api.CommandID(id, agent)
			r.must(lease(agent, command))
			both.Agents = append(both.Agents, report(agent, says("p-"+id, command, api.StateSucceeded)).Agents...)
		}
		r.must(both)
		return r.hash()
	}
	want := hash()
	for range 20 {
		require.Equal(t, want, hash())
	}
}
