package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func replaces(i int) ReplaceCommand {
	return ReplaceCommand{AgentID: agentName(i), CommandID: "r1:" + agentName(i), By: "r2"}
}

func TestNewerVersionReplacesCommands(t *testing.T) {
	r := held(t, 3)
	r.must(version("r1", "1.0.0"))
	downloading, installing := r.downloads(1), r.downloads(2)
	r.must(begins(installing))
	require.Empty(t, r.CompetingCommands(agentName(0)))
	r.must(version("r2", "2.0.0"))
	require.Equal(t, "2.0.0", r.CompetingCommands(agentName(0))[0][0].Command.Version)

	r.must(replaces(0), replaces(1))
	r.refuses(api.CodeConflict, replaces(2))
	r.refuses(api.CodeConflict, ReplaceCommand{AgentID: agentName(2), CommandID: "r2:" + agentName(2), By: "r1"})
	require.Equal(t, []string{downloading}, r.CommandsToCancel(agentName(1), 0))
	r.reports(downloading, api.StateCancelled, "")
	r.reports(installing, api.StateSucceeded, "")
	got, _ := r.Rollout("r1")
	require.Equal(t, "done", got.Outcome())
	c, _ := r.Command(downloading)
	require.Equal(t, []any{api.StateCancelled, "2.0.0"}, []any{c.State, c.ReplacedBy})

	r.must(CancelRollout{ID: "r2"})
	require.Equal(t, "nothing", r.desired(0, ""), "a version that was replaced does not come back by itself")
	r.reopened()
}

func TestRolloutsThatReplaceNothing(t *testing.T) {
	for name, newer := range map[string][]body{
		"keeps earlier versions": {planned(version("r2", "2.0.0"), api.Plan{KeepEarlier: true})},
		"is paused":              {version("r2", "2.0.0"), ChangeRollout{ID: "r2", Action: api.RolloutPause}},
		"has not reached it":     {planned(version("r2", "2.0.0"), api.Plan{RegionOrder: []string{"us"}})},
	} {
		t.Run(name, func(t *testing.T) {
			r := held(t, 2)
			r.must(version("r1", "1.0.0"))
			r.must(newer...)
			r.refuses(api.CodeConflict, replaces(0))
		})
	}
}

// A canary that has got a newer version instead neither fails its wave nor proves it.
func TestReplacedCanary(t *testing.T) {
	for want, plan := range map[api.RolloutState]api.Plan{
		api.RolloutRunning: {Waves: []api.Wave{{Agents: 1}}, MaxFailurePercent: 5},
		api.RolloutPaused:  {RegionOrder: []string{"us"}, MaxFailurePercent: 5},
	} {
		r := held(t, 2)
		r.must(planned(version("r1", "1.0.0"), plan))
		canary := r.due(2)[0]
		r.must(version("r2", "2.0.0"), replaces(canary))
		got, _ := r.Rollout("r1")
		require.Equal(t, []any{want, 1, 0}, []any{got.State, got.Wave, got.Failures()})
		r.must(replaces(1 - canary))
		got, _ = r.Rollout("r1")
		require.Equal(t, "done", got.Outcome())
	}
}

func TestAbortedVersionDoesNotReturnToReplacedAgents(t *testing.T) {
	r := held(t, 2)
	r.must(version("r1", "1.0.0"), version("r2", "2.0.0"), replaces(0), CancelRollout{ID: "r1"}, CancelRollout{ID: "r2"})
	r.refuses(api.CodeConflict, FollowUp{AgentID: agentName(0), Artifact: "app"})
}

func TestFollowUpIsReplacedByARolloutThatWasCreatedBeforeIt(t *testing.T) {
	r := held(t, 2)
	r.must(version("r1", "1.0.0"))
	r.finishes("r1", 0, api.StateSucceeded, "")
	r.finishes("r1", 1, api.StateSucceeded, "")
	r.must(planned(version("r2", "2.0.0"), api.Plan{RegionOrder: []string{"us"}}), FollowUp{AgentID: agentName(0), Artifact: "app"})
	r.finishes("r2", 1, api.StateSucceeded, "")
	require.Equal(t, "r2", r.CompetingCommands(agentName(0))[0][0].Command.RolloutID)
	r.must(ReplaceCommand{AgentID: agentName(0), CommandID: "r1.1:" + agentName(0), By: "r2"})
}

func TestWaveIsNotJudgedByWhatReplacementLeavesOfIt(t *testing.T) {
	r := held(t, 4)
	r.must(planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 2}}}))
	wave := r.due(4)
	r.must(version("r2", "2.0.0"), replaces(wave[0]))
	r.finishes("r1", wave[1], api.StateSucceeded, "")
	got, _ := r.Rollout("r1")
	require.Equal(t, []any{1, api.WaveCounts{Agents: 2, Succeeded: 1}}, []any{got.Wave, got.OpenWave})
}
