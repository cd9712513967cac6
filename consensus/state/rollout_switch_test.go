package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// The rules of rollouts have their tests in e2e/simulation. Here is what its fleet cannot show.

func (g *governed) steers(action api.RolloutAction, id string) (api.SignedRequest, ChangeRollout) {
	g.Helper()
	return g.request(g.founder, "POST", "/v1/rollouts/"+id+"/"+string(action), struct{}{}), ChangeRollout{ID: id, Action: action}
}

func (g *governed) installs(id string) {
	g.Helper()
	ask := api.CreateRolloutRequest{ID: id, Kind: api.KindInstall, Artifact: "app", Version: "1.0.0", Selector: everybody, Plan: allAtOnce(100)}
	create, err := NewRollout(ask, nil)
	require.NoError(g, err)
	create.CreatedBy, create.CorrelationID, create.Renews = api.Founder, hexDigest(id)[:32], true
	require.NoError(g, g.proposes(g.request(g.founder, "POST", "/v1/rollouts", ask), create))
}

// A stolen node writes every entry that needs no signature, repeats signed ones, and chooses the time of the log.
func TestStolenNodeCannotEndAStop(t *testing.T) {
	g := govern(t)
	require.NoError(t, g.proposes(g.request(g.founder, "POST", "/v1/rollouts/r1/cancel", nil), CancelRollout{"r1"}))
	g.installs("r2")
	resume, resumes := g.steers(api.RolloutResume, "r2")
	require.NoError(t, g.proposes(resume, resumes))
	pause, pauses := g.steers(api.RolloutPause, "r2")
	g.must(lease("a1", "r2:a1"))
	require.NoError(t, g.proposes(pause, pauses))

	retry := rollout("again", everybody)
	retry.RetryOf = "r2"
	for _, e := range []body{resumes, Unassign{"r2"}, retry} {
		require.Equal(t, api.CodeDenied, api.CodeOf(g.apply(e).Err()), "%T", e)
	}
	require.Error(t, g.proposes(resume, resumes), "an earlier resume")
	require.Error(t, g.proposes(pause, resumes), "a pause as a resume")
	g.apply(lease("a2", "r2:a2"))
	require.Equal(t, api.StatePending, g.state("r2:a2"))

	g.must(report("a1", says("forged", "r2:a1", api.StateSucceeded)))
	for range 12 {
		g.wait(15 * 24 * time.Hour)
		for _, agent := range []string{"a1", "a2"} {
			g.refuses(api.CodeConflict, FollowUp{AgentID: agent, Artifact: "app"})
			g.refuses(api.CodeConflict, FollowUp{AgentID: agent, Artifact: "app", Rollout: "r2"})
			require.Empty(t, g.Pending(agent, nil, 0))
		}
	}
	g.reopened()
	require.Equal(t, api.RolloutPaused, g.rolloutState("r2"))
	require.NoError(t, g.proposes(g.steers(api.RolloutResume, "r2")))
	require.Len(t, g.Pending("a2", nil, 0), 1)
}

func TestRolloutWritesNoRowForEachAgent(t *testing.T) {
	written := func(agents int) int {
		r := held(t, agents)
		before := len(r.rows())
		r.must(planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Percent: 50}}, PerSite: 1}))
		r.must(ChangeRollout{ID: "r1", Action: api.RolloutPause}, ChangeRollout{ID: "r1", Action: api.RolloutResume}, CancelRollout{"r1"})
		return len(r.rows()) - before
	}
	require.Equal(t, written(4), written(1000))
}

func TestIdlePollReadsOnlyMemory(t *testing.T) {
	r, ids := shop(t, 3, api.Plan{})
	r.must(begins(ids[2]))
	r.reports(ids[2], api.StateSucceeded, "")
	r.must(begins(ids[0]))
	r.reports(ids[0], api.StateRolledBack, api.ErrorHealth)
	r.must(ChangeRollout{ID: "r1", Action: api.RolloutPause}, enrol("late", "eu", "t1", nil))

	db := r.db
	defer func() { r.db = db }()
	r.db = nil // a read panics
	for _, agent := range []string{agentName(2), "late"} {
		require.Empty(t, r.DesiredVersions(agent, []api.Installed{{Name: "app", Version: "1.0.0", SHA256: "ab"}}, true))
		require.Empty(t, r.Pending(agent, nil, 0))
		require.Empty(t, r.CompetingCommands(agent))
		require.Empty(t, r.Soaks(agent))
		require.Empty(t, r.CommandsToCancel(agent, 0))
	}
}

func TestResumeOfARetryLeavesTheHalt(t *testing.T) {
	r, ids := shop(t, 2, api.Plan{MaxFailurePercent: 20})
	r.must(begins(ids[0]))
	r.reports(ids[1], api.StateFailed, api.ErrorDisk)
	r.reports(ids[0], api.StateRolledBack, api.ErrorHealth)
	of, _ := r.Rollout("r1")
	r.refuses(api.CodeConflict, NewRetry(api.RetryRequest{ID: "again"}, of, bitmapOf(0, 1)))
	r.must(NewRetry(api.RetryRequest{ID: "again", Anyway: true}, of, bitmapOf(0, 1)))
	require.Contains(t, r.noTurn("again:"+agentName(1)), "redflag rollout resume again")
	for _, action := range []api.RolloutAction{api.RolloutResume, api.RolloutPause, api.RolloutResume} {
		r.must(ChangeRollout{ID: "again", Action: action})
		require.Equal(t, api.RolloutHalted, r.rolloutState("r1"))
	}
	require.Equal(t, api.RolloutRunning, r.rolloutState("again"))
	require.Empty(t, r.noTurn("again:"+agentName(1)))
}

func TestRetryLeavesOutMachinesThatAPauseHasKeptFromBeginning(t *testing.T) {
	for _, kind := range []api.Kind{api.KindInstall, api.KindUpdateAgent} {
		r, e := held(t, 2), version("r1", "1.0.0")
		e.Kind = kind
		r.must(planned(e, api.Plan{Expiry: api.Duration(time.Hour)}), ChangeRollout{ID: "r1", Action: api.RolloutPause})
		r.wait(2 * time.Hour)
		r.apply(Unassign{"r1"})
		of, _ := r.Rollout("r1")
		r.refuses(api.CodeConflict, NewRetry(api.RetryRequest{ID: "again", Anyway: true}, of, bitmapOf(0, 1)))
	}
}
