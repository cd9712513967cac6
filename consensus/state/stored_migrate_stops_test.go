package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

const pastExpiry = time.Duration(api.DefaultExpiry + api.DefaultTimeout)

func (r *rig) upgrade() {
	r.Helper()
	r.must(announce("n1", Level))
	r.reopened()
}

func TestRolloutsThatEndedUnderAStopRegainIt(t *testing.T) {
	for name, c := range map[string]struct {
		cause func(*rig)
		want  api.RolloutState
	}{
		"halted":  {func(r *rig) { r.finishes("r1", 1, api.StateRolledBack, api.ErrorHealth) }, api.RolloutHalted},
		"paused":  {func(r *rig) { r.must(ChangeRollout{ID: "r1", Action: api.RolloutPause, Reason: "tickets"}) }, api.RolloutPaused},
		"expired": {func(*rig) {}, api.RolloutDone},
		"resumed": {func(r *rig) {
			r.must(ChangeRollout{ID: "r1", Action: api.RolloutPause, Reason: "tickets"}, ChangeRollout{ID: "r1", Action: api.RolloutResume})
		}, api.RolloutDone},
	} {
		t.Run(name, func(t *testing.T) {
			r := heldAt(t, LevelEvidence, 12)
			r.must(planned(version("r1", "1.0.0"), api.Plan{MaxFailurePercent: 5}))
			for i := 2; i < 11; i++ {
				r.finishes("r1", i, api.StateSucceeded, "")
			}
			c.cause(r)
			r.wait(pastExpiry)
			require.Equal(t, api.RolloutDone, r.rolloutState("r1"))

			r.upgrade()
			require.Equal(t, c.want, r.rolloutState("r1"))
			r.must(enrol("late", "eu", "t1", nil))
			if c.want != api.RolloutDone {
				r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(0), Artifact: "app"})
				r.refuses(api.CodeConflict, FollowUp{AgentID: "late", Artifact: "app"})
				r.must(ChangeRollout{ID: "r1", Action: api.RolloutResume})
			}
			r.must(FollowUp{AgentID: agentName(0), Artifact: "app"}, FollowUp{AgentID: "late", Artifact: "app"})
		})
	}
}

func TestPauseWithoutAReasonIsFoundInTheAuditLog(t *testing.T) {
	g := &governed{fleet(t), api.NewOperatorKey("c1", api.Founder)}
	g.must(firstNode, InitCluster{ClusterID: "c1", Authorities: []byte("pem"), FounderKey: g.founder.Public()}, announce("n1", LevelEvidence))
	g.installs("r2")
	require.NoError(t, g.proposes(g.steers(api.RolloutPause, "r2")))
	g.wait(pastExpiry)
	require.Equal(t, api.RolloutDone, g.rolloutState("r2"))
	g.upgrade()
	require.Equal(t, api.RolloutPaused, g.rolloutState("r2"))
}

func TestWaitingFollowUpEndsIfItsRolloutWasAborted(t *testing.T) {
	r := heldAt(t, LevelEvidence, 1)
	r.must(version("r1", "1.0.0"), enrol("late", "eu", "t1", nil), FollowUp{AgentID: "late", Artifact: "app"}, CancelRollout{"r1"})
	require.Len(t, r.Pending("late", nil, 0), 1)
	r.upgrade()
	require.Empty(t, r.Pending("late", nil, 0))
}

func TestStoppedSiteStaysStoppedAfterTheUpgrade(t *testing.T) {
	r, ids := shopAt(t, LevelEvidence, 2, api.Plan{Soak: api.Duration(time.Hour)})
	r.must(begins(ids[0]))
	r.reports(ids[0], api.StateRolledBack, api.ErrorHealth)
	r.upgrade()
	require.Contains(t, r.noTurn(ids[1]), agentName(0)+" of site berlin has failed")

	r.must(enrol("late", "eu", "t1", nil), FollowUp{AgentID: "late", Artifact: "app"})
	follow, _ := r.Rollout("r1.1")
	require.Equal(t, []any{1, api.Duration(time.Hour)}, []any{follow.Plan.PerSite, follow.Plan.Soak})
}

func TestInstallWithTheDefaultExpiryRenewsAfterTheUpgrade(t *testing.T) {
	for expiry, want := range map[api.Duration]api.RolloutState{api.DefaultExpiry: api.RolloutRunning, api.DefaultExpiry / 2: api.RolloutDone} {
		r := heldAt(t, LevelEvidence, 2)
		r.must(planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 1}}, Expiry: expiry}))
		r.upgrade()
		require.Equal(t, want, r.after(pastExpiry, 2).State)
	}
}

func TestAssignmentOutlivesTheHistoryOfItsRollout(t *testing.T) {
	const forgotten = 100 * 24 * time.Hour
	for id, reused := range map[string]bool{"r1": false, "r1.1": true} {
		r := heldAt(t, LevelEvidence, 1)
		r.must(version("r1", "1.0.0"))
		r.finishes("r1", 0, api.StateSucceeded, "")
		r.wait(forgotten)
		if reused {
			r.must(CreateRollout{ID: "r1", Kind: api.KindReboot, Selector: everybody})
			r.finishes("r1", 0, api.StateSucceeded, "")
		}
		r.upgrade()
		r.wait(forgotten)
		r.must(FollowUp{AgentID: agentName(0), Artifact: "app"}, ChangeRollout{ID: id, Action: api.RolloutPause})
		require.Empty(t, r.due(1))
		r.must(ChangeRollout{ID: id, Action: api.RolloutResume})
		require.Len(t, r.due(1), 1)
	}
}
