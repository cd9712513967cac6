package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

const pastExpiry = time.Duration(api.DefaultExpiry + api.DefaultTimeout)

// The rollout r1 has succeeded on nine of twelve agents, and has then expired.
func TestRolloutsThatEndedUnderAStopRegainIt(t *testing.T) {
	for name, want := range map[string]api.RolloutState{
		"halted": api.RolloutHalted, "paused": api.RolloutPaused, "expired": api.RolloutDone, "resumed": api.RolloutDone,
	} {
		t.Run(name, func(t *testing.T) {
			r := migrated(t, "ended-"+name)
			require.Equal(t, want, r.rolloutState("r1"))
			r.must(enrol("late", "eu", "t1", nil))
			if want != api.RolloutDone {
				r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(0), Artifact: "app"})
				r.refuses(api.CodeConflict, FollowUp{AgentID: "late", Artifact: "app"})
				r.must(ChangeRollout{ID: "r1", Action: api.RolloutResume})
			}
			r.must(FollowUp{AgentID: agentName(0), Artifact: "app"}, FollowUp{AgentID: "late", Artifact: "app"})
		})
	}
}

func TestPauseWithoutAReasonIsFoundInTheAuditLog(t *testing.T) {
	r := stored(t, "pause-in-audit")
	require.Equal(t, api.RolloutDone, r.rolloutState("r2"))
	r.migrate()
	require.Equal(t, api.RolloutPaused, r.rolloutState("r2"))
}

func TestWaitingFollowUpEndsIfItsRolloutWasAborted(t *testing.T) {
	r := stored(t, "follow-up-of-aborted")
	require.Len(t, r.Pending("late", nil, 0), 1)
	r.migrate()
	require.Empty(t, r.Pending("late", nil, 0))
}

// The first of two machines of a site has failed in its turn.
func TestStoppedSiteStaysStoppedAfterTheMigration(t *testing.T) {
	r := migrated(t, "stopped-site")
	require.Contains(t, r.noTurn(api.CommandID("r1", agentName(1))), agentName(0)+" of site berlin has failed")

	r.must(enrol("late", "eu", "t1", nil), FollowUp{AgentID: "late", Artifact: "app"})
	follow, _ := r.Rollout("r1.1")
	require.Equal(t, []any{1, api.Duration(time.Hour)}, []any{follow.Plan.PerSite, follow.Plan.Soak})
}

func TestInstallWithTheDefaultExpiryRenewsAfterTheMigration(t *testing.T) {
	for name, want := range map[string]api.RolloutState{"default-expiry": api.RolloutRunning, "chosen-expiry": api.RolloutDone} {
		require.Equal(t, want, migrated(t, name).after(pastExpiry, 2).State, name)
	}
}

// The rollout r1 has been deleted from the history. In one state, another rollout has got its ID since.
func TestAssignmentOutlivesTheHistoryOfItsRollout(t *testing.T) {
	for id, name := range map[string]string{"r1": "rollout-deleted", "r1.1": "rollout-id-reused"} {
		r := migrated(t, name)
		r.wait(100 * 24 * time.Hour)
		r.must(FollowUp{AgentID: agentName(0), Artifact: "app"}, ChangeRollout{ID: id, Action: api.RolloutPause})
		require.Empty(t, r.due(1))
		r.must(ChangeRollout{ID: id, Action: api.RolloutResume})
		require.Len(t, r.due(1), 1)
	}
}
