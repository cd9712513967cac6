package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestFailureDoesNotStopTheCorrection(t *testing.T) {
	r, ids := shopAt(t, LevelEvidence, 2, api.Plan{Retries: api.DefaultRetries()})
	r.must(begins(ids[0]))
	r.reports(ids[0], api.StateFailed, api.ErrorInstall)
	r.must(planned(version("r2", "2.0.0"), api.Plan{PerSite: 1}))
	require.Empty(t, r.noTurn("r2:"+agentName(1)))
	r.must(ReplaceCommand{AgentID: agentName(0), CommandID: api.TryID("r1", agentName(0), 2), By: "r2"})
	require.Contains(t, r.noTurn(ids[1]), "has failed", "the replacement does not undo the failure")
}

func TestNoFollowUpInAStoppedSite(t *testing.T) {
	r, ids := shopAt(t, LevelEvidence, 3, api.Plan{})
	r.must(begins(ids[0]), waitsAgain(ids[1]))
	r.must(LabelAgent{AgentID: agentName(2), Set: map[string]string{"site": "berlin"}}) // it is switched off during the download
	r.must(enrol("late", "eu", "t1", nil), LabelAgent{AgentID: "late", Set: map[string]string{"site": "berlin"}})
	r.must(FollowUp{AgentID: "late", Artifact: "app"}) // it never gets its command
	r.reports(ids[0], api.StateRolledBack, api.ErrorHealth)
	require.Equal(t, api.RolloutDone, r.after(time.Duration(api.DefaultExpiry+api.DefaultTimeout), 2).State)
	r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(1), Artifact: "app"})
	r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(2), Artifact: "app"})
	r.refuses(api.CodeConflict, FollowUp{AgentID: "late", Artifact: "app"})
}

func TestNoFollowUpForARetryInAStoppedSite(t *testing.T) {
	r, ids := shopAt(t, LevelEvidence, 3, api.Plan{Retries: api.DefaultRetries()})
	elsewhere := waitsAgain(ids[2])
	elsewhere.Site = "paris"
	r.must(begins(ids[0]), waitsAgain(ids[1]), elsewhere)
	r.reports(ids[1], api.StateFailed, api.ErrorNetwork)
	r.reports(ids[2], api.StateFailed, api.ErrorNetwork)
	r.reports(ids[0], api.StateRolledBack, api.ErrorHealth)
	require.Equal(t, api.RolloutDone, r.after(time.Duration(api.DefaultExpiry+api.DefaultTimeout), 2).State)
	r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(1), Artifact: "app"})
	r.must(FollowUp{AgentID: agentName(2), Artifact: "app"})
}

// Agents 0 to 2 are in Berlin, and agent 2 is off. So is agent 3, in another site.
func TestNoFollowUpRollsBackAStoppedSite(t *testing.T) {
	canary := map[string]string{"canary": "yes"}
	expire := func(r *rig) {
		for range 2 {
			r.wait(time.Duration(api.DefaultExpiry + api.DefaultTimeout))
		}
	}
	for name, begin := range map[string]func(r *rig){
		"one wave":   func(r *rig) { r.rollsBack("b1", 4, api.Plan{}) },
		"later wave": func(r *rig) { r.rollsBack("b1", 4, api.Plan{Waves: []api.Wave{{Labels: canary}}}) },
		"rolled back before": func(r *rig) {
			r.rollsBack("b0", 4, api.Plan{})
			expire(r)
			r.rollsBack("b1", 4, api.Plan{})
		},
		"follow-up": func(r *rig) {
			r.rollsBack("b0", 4, api.Plan{})
			expire(r)
			for i := range 4 {
				r.must(FollowUp{AgentID: agentName(i), Artifact: "app", Undoes: "2.0.0"})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := heldAt(t, LevelEvidence, 4)
			for _, e := range []CreateRollout{version("r1", "1.0.0"), version("r2", "2.0.0")} {
				r.must(planned(e, api.Plan{PerSite: 1})) // follow-ups have this plan
				for i := range 4 {
					r.finishes(e.ID, i, api.StateSucceeded, "")
				}
			}
			r.must(LabelAgent{AgentID: agentName(2), Set: map[string]string{"site": "berlin"}})
			r.must(LabelAgent{AgentID: agentName(0), Set: canary}, LabelAgent{AgentID: agentName(1), Set: canary})
			begin(r)
			r.stopsBerlin()
			expire(r)
			r.reopened()
			require.Empty(t, r.returns(1, "2.0.0"), "the agent that waited")
			require.Empty(t, r.returns(2, "2.0.0"), "the agent without a command")
			require.NotEmpty(t, r.returns(3, "2.0.0"), "the agent of another site")
		})
	}
}
