package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// undo rolls back a rollout on the agents that have its version.
func (r *rig) undo(id, of string, selector api.Selector, agents ...string) {
	r.Helper()
	members, err := r.AgentSet(agents)
	require.NoError(r, err)
	r.must(CreateRollout{
		ID: id, Kind: api.KindRollback, Artifact: "app", Selector: selector, RollbackOf: of, Members: members,
		Plan: &api.Plan{Expiry: api.Duration(time.Hour)},
	})
}

// returns reports which rollout must roll agent i back from its installed version, or "".
func (r *rig) returns(i int, has string) string {
	r.Helper()
	for _, d := range r.DesiredVersions(agentName(i), []api.Installed{{Name: "app", Version: has, SHA256: "ab"}}, true) {
		if d.Undo {
			return d.Rollout
		}
	}
	return ""
}

// returnsTo returns the version that agent i downloads for a rollback if it has not kept it.
func (r *rig) returnsTo(rolloutID string, i int) string {
	r.Helper()
	c, ok := r.Command(api.CommandID(rolloutID, agentName(i)))
	require.True(r, ok)
	return c.ReturnTo
}

// versions returns a town rig whose n agents had version 1.0.0, and then got 2.0.0 from rollout r2.
func versions(t *testing.T, n int) *rig {
	t.Helper()
	r := held(t, n)
	r.must(version("r1", "1.0.0"))
	for i := range n {
		r.finishes("r1", i, api.StateSucceeded, "")
	}
	r.must(version("r2", "2.0.0"))
	for i := range n {
		r.finishes("r2", i, api.StateSucceeded, "")
	}
	return r
}

var everybody = api.Selector{All: true}

// A machine that got the version after the rollout is rolled back with all the others, and
// returns to the previously assigned version.
func TestRollbackReachesLaterMachines(t *testing.T) {
	r := versions(t, 1)
	r.must(enrol(agentName(1), "eu", "t1", nil), FollowUp{AgentID: agentName(1), Artifact: "app"})
	r.finishes("r2.1", 1, api.StateSucceeded, "")
	r.undo("b1", "r2", everybody, agentName(0), agentName(1))
	due := r.Pending(agentName(1), nil, 0)
	require.Len(t, due, 1)
	require.Equal(t, "2.0.0", due[0].Undoes)
	require.Equal(t, "1.0.0", r.returnsTo("b1", 1))
	r.must(enrol(agentName(2), "eu", "t1", nil))
	require.Equal(t, "1.0.0 by r1", r.desired(2, ""), "no other machine gets the version")
	r.finishes("b1", 1, api.StateSucceeded, "")
	require.Contains(t, r.desired(0, "2.0.0"), "2.0.0 by r2", "it has not returned yet")
	r.reopened()
	r.finishes("b1", 0, api.StateSucceeded, "")
	require.Equal(t, "1.0.0 by r1", r.desired(0, "1.0.0"))
	require.Equal(t, 3, r.Assignments()[0].Agents)
	r.reopened()
}

// If no rollback is possible, the machines keep their version, and it stays assigned: they
// get it again if they lose it.
func TestRollbackOfTheFirstVersion(t *testing.T) {
	for _, of := range []string{"r1", ""} {
		r := held(t, 2)
		r.must(version("r1", "1.0.0"))
		r.finishes("r1", 0, api.StateSucceeded, "")
		r.finishes("r1", 1, api.StateSucceeded, "")
		if of == "" {
			back := rollout("b1", everybody)
			back.Kind, back.Version = api.KindRollback, ""
			r.must(back)
		} else {
			r.undo("b1", of, everybody, agentName(0), agentName(1))
		}
		require.Empty(t, r.returnsTo("b1", 0))
		r.finishes("b1", 0, api.StateFailed, api.ErrorNoPrevious)
		r.finishes("b1", 1, api.StateFailed, api.ErrorNoPrevious)
		require.Equal(t, "1.0.0 by r1", r.desired(0, ""))
		require.Empty(t, r.returns(0, "1.0.0"))
		r.must(enrol(agentName(2), "eu", "t1", nil))
		require.Equal(t, "1.0.0 by r1", r.desired(2, ""))
		r.reopened()
	}
}

// A machine that was off during the whole rollback rolls back when it is online again. The same applies
// to a machine that finished the install after the rollout was aborted.
func TestRollbackFollowsUp(t *testing.T) {
	r := versions(t, 3)
	r.must(artifact("app", "3.0.0", 3), version("r3", "3.0.0"))
	r.finishes("r3", 0, api.StateSucceeded, "")
	r.finishes("r3", 1, api.StateSucceeded, "")
	late := api.CommandID("r3", agentName(2))
	r.must(lease(agentName(2), late), report(agentName(2), says("p1", late, api.StateRunning)), CancelRollout{"r3"})
	r.undo("b1", "r3", everybody, agentName(0), agentName(1))
	r.finishes("b1", 0, api.StateSucceeded, "")
	r.must(report(agentName(2), says("p2", late, api.StateSucceeded)))
	r.wait(2 * time.Hour)
	require.Equal(t, api.RolloutDone, r.rolloutState("b1"))
	for _, i := range []int{1, 2} {
		require.Equal(t, "r2", r.returns(i, "3.0.0"), "agent %d", i)
		require.Empty(t, r.returns(i, "2.0.0"))
		r.must(FollowUp{AgentID: agentName(i), Artifact: "app", Undoes: "3.0.0"})
	}
	r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(0), Artifact: "app", Undoes: "2.0.0"})
	r.reopened()
	due := r.Pending(agentName(2), nil, 0)
	require.Equal(t, []string{"r3.1:agent-000002"}, ids(due))
	require.Equal(t, api.KindRollback, due[0].Kind)
	require.Equal(t, "2.0.0", r.returnsTo("r3.1", 2))
	r.finishes("r3.1", 1, api.StateSucceeded, "")
	r.finishes("r3.1", 2, api.StateFailed, api.ErrorNoPrevious)
	require.Equal(t, "2.0.0 by r2", r.desired(1, "2.0.0"))
	require.Empty(t, r.returns(2, "3.0.0"), "it is not tried again and again")
	r.reopened()
}

// No machine has the version yet when it is rolled back, but one machine is about to get it.
func TestRollbackOfARunningInstall(t *testing.T) {
	r := versions(t, 1)
	r.must(artifact("app", "3.0.0", 3), version("r3", "3.0.0"))
	late := api.CommandID("r3", agentName(0))
	r.must(lease(agentName(0), late), report(agentName(0), says("p1", late, api.StateRunning)), CancelRollout{"r3"})
	r.undo("b1", "r3", everybody)
	require.Equal(t, api.RolloutDone, r.rolloutState("b1"))
	r.must(report(agentName(0), says("p2", late, api.StateSucceeded)))
	require.Equal(t, "r2", r.returns(0, "3.0.0"))
	r.reopened()
}

// Two rollouts installed the same version. Rolling back the second rollout must not let the first
// install the version again.
func TestRollbackOfAVersionWithTwoRollouts(t *testing.T) {
	r := versions(t, 2)
	r.must(version("again", "2.0.0"))
	r.finishes("again", 0, api.StateSucceeded, "")
	r.finishes("again", 1, api.StateSucceeded, "")
	r.undo("b1", "again", everybody, agentName(0), agentName(1))
	r.finishes("b1", 0, api.StateSucceeded, "")
	require.Equal(t, "1.0.0 by r1", r.desired(0, "1.0.0"))
	r.finishes("b1", 1, api.StateSucceeded, "")
	require.Empty(t, r.returns(1, "1.0.0"))
	r.must(version("fixed", "2.0.0")) // the problem had a different cause
	require.Contains(t, r.desired(0, "1.0.0"), "2.0.0 by fixed")
	r.finishes("fixed", 0, api.StateSucceeded, "")
	require.Empty(t, r.returns(0, "2.0.0"))
	r.reopened()
}

// Each rollback reverts one version, and machines on a newer version keep it.
func TestRollbackAfterRollback(t *testing.T) {
	r := versions(t, 3)
	r.must(artifact("app", "3.0.0", 3), version("r3", "3.0.0"))
	for i := range 3 {
		r.finishes("r3", i, api.StateSucceeded, "")
	}
	r.undo("b3", "r3", everybody, agentName(0), agentName(1), agentName(2))
	r.finishes("b3", 0, api.StateSucceeded, "")
	r.finishes("b3", 1, api.StateSucceeded, "")
	r.finishes("b3", 2, api.StateFailed, api.ErrorInstall)
	r.undo("b2", "r2", everybody, agentName(0), agentName(1))
	require.Equal(t, "1.0.0", r.returnsTo("b2", 0))
	r.finishes("b2", 0, api.StateSucceeded, "")
	r.finishes("b2", 1, api.StateSucceeded, "")
	require.Equal(t, "1.0.0 by r1", r.desired(0, "1.0.0"))
	require.Equal(t, "3.0.0 by r3", r.desired(2, "3.0.0"))
	r.reopened()
}

// One label can select two sites, including in a rollout, a scope and a wave.
func TestSelectorWithAlternatives(t *testing.T) {
	r := held(t, 1)
	for i, site := range []string{"berlin", "newyork", "london"} {
		r.must(enrol(agentName(i+1), "eu", "t1", nil), LabelAgent{AgentID: agentName(i + 1), Set: map[string]string{"site": site}})
	}
	two, err := api.ParseSelector("label:site=berlin", "label:site=newyork")
	require.NoError(t, err)
	r.must(rollout("r1", two))
	got, _ := r.Rollout("r1")
	require.Equal(t, 2, got.Agents)
	require.Equal(t, "nothing", r.desired(3, ""))
}
