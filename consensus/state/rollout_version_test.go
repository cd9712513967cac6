package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// creates starts a rollout of app 1.0.0 that halts at its first failure.
func (g *governed) creates(by api.OperatorKey, scope *api.Selector, id string, agents ...string) {
	g.Helper()
	ask := api.CreateRolloutRequest{
		ID: id, Kind: api.KindInstall, Artifact: "app", Version: "1.0.0", Selector: api.Selector{Agents: agents}, Plan: allAtOnce(1),
	}
	e, err := NewRollout(ask, scope)
	require.NoError(g, err)
	e.CreatedBy = by.Operator
	require.NoError(g, g.proposes(g.request(by, "POST", "/v1/rollouts", ask), e))
}

func (r *rig) states(ids ...string) (all []api.RolloutState) {
	for _, id := range ids {
		all = append(all, r.rolloutState(id))
	}
	return all
}

func TestStopsReachOnlyRolloutsInTheScopeOfTheirCreator(t *testing.T) {
	const running, paused, halted, cancelled = api.RolloutRunning, api.RolloutPaused, api.RolloutHalted, api.RolloutCancelled
	g := govern(t)
	kiosks := &api.Selector{Labels: map[string]string{"role": "kiosk"}}
	kim := g.operator("kim", api.OperatorRuns, kiosks)
	g.creates(g.founder, nil, "kiosk", "a4")
	g.creates(g.founder, nil, "till", "a2")
	g.creates(kim, kiosks, "bad", "a1")
	failure := says("end", "bad:a1", api.StateRolledBack)
	failure.Failure = &api.Failure{Class: api.ErrorHealth}
	g.must(lease("a1", "bad:a1"), report("a1", failure))
	g.reopened()
	require.Equal(t, []api.RolloutState{halted, paused, running, running}, g.states("bad", "kiosk", "till", "r1"))

	require.NoError(t, g.proposes(g.request(g.founder, "POST", "/v1/rollouts/bad/cancel", nil), CancelRollout{"bad"}))
	require.Equal(t, []api.RolloutState{cancelled, cancelled, running, running}, g.states("bad", "kiosk", "till", "r1"))

	g.creates(kim, kiosks, "again", "a4")
	byName := ChangeRollout{ID: "app", Action: api.RolloutPause, OfArtifact: true}
	require.NoError(t, g.proposes(g.request(kim, "POST", "/v1/rollouts/app/pause", struct{}{}), byName))
	require.Equal(t, []api.RolloutState{paused, running, running}, g.states("again", "till", "r1"))
}

func TestResumeAfterTheHaltOfAnotherRolloutAcceptsNoWave(t *testing.T) {
	r := held(t, 4)
	strict := api.Plan{MaxFailurePercent: 1}
	r.must(planned(rollout("waves", named(0, 1)), api.Plan{Waves: []api.Wave{{Agents: 1}}}), rollout("paused", named(2)), planned(rollout("bad", named(3)), strict))
	r.finishes("bad", 3, api.StateRolledBack, api.ErrorHealth)
	require.Empty(t, r.due(4))
	r.must(ChangeRollout{ID: "paused", Action: api.RolloutPause}, resumeOf("bad"))
	require.Equal(t, api.RolloutPaused, r.rolloutState("paused"), "an operator has paused it since")
	require.Equal(t, api.RolloutRunning, r.rolloutState("waves"))
	var p progressRow
	require.True(t, r.readLocked(idKey(keyProgress, "waves"), &p))
	require.Zero(t, p.Accepted)
}

func TestAbortSparesWhatWasCreatedAfterTheStop(t *testing.T) {
	r := held(t, 3)
	r.must(rollout("first", named(0)), rollout("second", named(1)), ChangeRollout{ID: "first", Action: api.RolloutPause})
	r.must(rollout("corrected", named(2)), CancelRollout{"first"})
	require.Equal(t, []api.RolloutState{api.RolloutCancelled, api.RolloutRunning}, r.states("second", "corrected"))
}

func TestRetryPassesNoRollbackUnasked(t *testing.T) {
	r := versions(t, 3)
	r.must(artifact("app", "3.0.0", 3), version("r3", "3.0.0"))
	r.finishes("r3", 0, api.StateRolledBack, api.ErrorHealth)
	r.finishes("r3", 1, api.StateSucceeded, "")
	r.undoSelected("back", "r3", named(0, 1), 1)
	of, _ := r.Rollout("r3")
	r.refuses(api.CodeConflict, NewCommandRetry(api.RetryRequest{ID: "again"}, of, "r3:"+agentName(0)))
	r.must(NewCommandRetry(api.RetryRequest{ID: "again", Anyway: true}, of, "r3:"+agentName(0)))
	r.finishes("again", 0, api.StateSucceeded, "")
	require.Empty(t, r.returns(0, "3.0.0"), "no catch-up undoes the retry")

	r.undoSelected("second", "r3", named(0), 0)
	r.finishes("second", 0, api.StateSucceeded, "")
	require.Equal(t, "2.0.0 by r2", r.desired(0, "2.0.0"))
}

func TestStopsAreForOneRolloutAtTheFloor(t *testing.T) {
	r := town(t, 2)
	r.must(firstNode, announce("n1", Floor), rollout("other", named(1)), planned(rollout("wide", everybody), api.Plan{MaxFailurePercent: 1}))
	r.finishes("wide", 0, api.StateRolledBack, api.ErrorHealth)
	of, _ := r.Rollout("wide")
	r.must(NewRetry(api.RetryRequest{ID: "again"}, of, bitmapOf(0)), CancelRollout{"wide"})
	require.Equal(t, api.RolloutRunning, r.rolloutState("other"))
}

func TestRetryOfARebootPassesNoStopUnasked(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"aborted":               func(r *rig) { r.must(CancelRollout{"boot"}) },
		"finished after a halt": func(r *rig) { r.must(CancelCommand{"boot:" + agentName(1)}) },
	} {
		t.Run(name, func(t *testing.T) {
			r := held(t, 2)
			r.must(CreateRollout{ID: "boot", Kind: api.KindReboot, Selector: everybody, Plan: &api.Plan{MaxFailurePercent: 1}})
			r.finishes("boot", 0, api.StateFailed, api.ErrorHealth)
			end(r)
			of, _ := r.Rollout("boot")
			r.refuses(api.CodeConflict, NewRetry(api.RetryRequest{ID: "again"}, of, bitmapOf(0)))
			r.must(NewRetry(api.RetryRequest{ID: "again", Anyway: true}, of, bitmapOf(0)))
		})
	}
}

func TestOthersStayPausedUntilEveryHaltIsResumed(t *testing.T) {
	r := held(t, 3)
	r.must(rollout("other", named(2)))
	for i, id := range []string{"first", "second"} {
		r.must(planned(rollout(id, named(i)), api.Plan{MaxFailurePercent: 1}))
		r.finishes(id, i, api.StateRolledBack, api.ErrorHealth)
	}
	r.must(resumeOf("first"))
	require.Equal(t, api.RolloutPaused, r.rolloutState("other"))
	r.must(resumeOf("second"))
	require.Equal(t, api.RolloutRunning, r.rolloutState("other"))
}

func TestPauseByNameFindsWhatMachinesGet(t *testing.T) {
	r := versions(t, 1)
	r.must(artifact("app", "3.0.0", 3), version("r3", "3.0.0"), CancelRollout{"r3"})
	require.Equal(t, []string{"r2"}, r.RolloutsUnderWay("app", nil), "the newest version was aborted")

	canary := version("canary", "3.0.0")
	canary.Selector = named(0)
	r.must(canary, enrol(agentName(1), "eu", "t1", nil), FollowUp{AgentID: agentName(1), Artifact: "app"})
	require.Equal(t, []string{"canary", "r2"}, r.RolloutsUnderWay("app", nil), "an older version has a catch-up")
}
