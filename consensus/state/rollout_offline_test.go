package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// looks tells the rollouts that all agents but these are online, as the leader does.
func (r *rig) looks(n int, offline ...int) (entries int) {
	r.Helper()
	var online []string
	for i := range n {
		if !slices.Contains(offline, i) {
			online = append(online, agentName(i))
		}
	}
	set, err := r.AgentSet(append(online, "nobody"))
	require.NoError(r, err)
	missing, err := r.OfflineEntries(set)
	require.NoError(r, err)
	for _, e := range missing {
		r.must(e)
	}
	r.reopened()
	return len(missing)
}

// A wave whose machines are offline takes others in their place. They follow when they are
// back.
func TestOfflineAgentsDoNotHoldAWave(t *testing.T) {
	r := held(t, 6)
	r.must(planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 1}, {Agents: 3}}}))
	off := r.due(6)[0]
	require.Equal(t, 1, r.looks(6, off))
	require.Zero(t, r.looks(6, off), "nothing is new")
	due := r.due(6)
	require.Len(t, due, 1)
	require.NotEqual(t, off, due[0], "another one is the first")
	got, _ := r.Rollout("r1")
	require.Equal(t, api.WaveCounts{Agents: 1, Offline: 1}, got.OpenWave)
	require.Equal(t, 1, got.Offline)
	r.finishes("r1", due[0], api.StateSucceeded, "")
	got, _ = r.Rollout("r1")
	require.Equal(t, 2, got.Wave)
	require.Equal(t, api.WaveCounts{Agents: 2}, got.OpenWave)
	r.finishes("r1", off, api.StateSucceeded, "") // it is back, and counts in the open wave
	got, _ = r.Rollout("r1")
	require.Equal(t, api.WaveCounts{Agents: 3, Succeeded: 1}, got.OpenWave)
	require.Zero(t, got.Offline)
	r.reopened()
	for range 2 {
		for _, i := range r.due(6) {
			r.finishes("r1", i, api.StateSucceeded, "")
		}
	}
	require.Equal(t, api.RolloutDone, r.rolloutState("r1"))
	for key := range r.rows() {
		require.NotEqual(t, byte(keyOffline), key[0])
	}
}

// If nobody can try the version, the wave waits. The first agent that is back tries it.
func TestAWaveOfNobodyWaits(t *testing.T) {
	r := held(t, 4)
	r.must(planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 1}}}))
	off := r.due(4)[0]
	r.looks(4, 0, 1, 2, 3)
	got, _ := r.Rollout("r1")
	require.Equal(t, api.RolloutRunning, got.State)
	require.Equal(t, api.WaveCounts{Offline: 1}, got.OpenWave)
	back := (off + 1) % 4
	r.looks(4, off, (off+2)%4, (off+3)%4)
	require.Equal(t, []int{back}, r.due(4))
	r.must(RevokeAgent{ID: agentName(off)}, WithdrawAgent{agentName(off)})
	got, _ = r.Rollout("r1")
	require.Equal(t, api.WaveCounts{Agents: 1}, got.OpenWave)
	r.finishes("r1", back, api.StateFailed, api.ErrorHealth)
	require.Equal(t, api.RolloutHalted, r.rolloutState("r1"))
	r.refuses(api.CodeConflict, SetOffline{"r1", nil})
}

// The agents of a label are the first wave, and nobody takes their place.
func TestWavesByLabel(t *testing.T) {
	r := held(t, 8)
	canary := map[string]string{"ring": "canary"}
	r.must(LabelAgent{AgentID: agentName(3), Set: canary}, LabelAgent{AgentID: agentName(6), Set: canary})
	plan := api.Plan{Waves: []api.Wave{{Labels: canary}, {Percent: 50}}}
	r.must(planned(version("r1", "1.0.0"), plan))
	require.Equal(t, []int{3, 6}, r.due(8))
	r.looks(8, 3, 6)
	require.Equal(t, []int{3, 6}, r.due(8))
	r.finishes("r1", 6, api.StateSucceeded, "")
	got, _ := r.Rollout("r1")
	require.Equal(t, []int{2, 3, 5}, []int{got.Wave, got.Waves, got.Released}, "four take part, and 3 is offline")
	r.reopened()
	plan.Waves = []api.Wave{{Labels: map[string]string{"ring": "none"}}}
	r.refuses(api.CodeInvalid, planned(version("r2", "2.0.0"), plan))
}

// It is not always the same machine that tries a new version first.
func TestSharesAreDrawn(t *testing.T) {
	r := held(t, 20)
	first := map[int]bool{}
	for n := range 8 {
		id := fmt.Sprintf("r%d", n)
		r.must(planned(version(id, "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 1}}}))
		first[r.due(20)[0]] = true
		r.must(CancelRollout{id})
	}
	require.Greater(t, len(first), 3)
}

// A retry of a rollout repeats it where it failed, and belongs to the same assignment.
func TestRetryOfARollout(t *testing.T) {
	r := held(t, 3)
	r.must(version("r1", "1.0.0"))
	r.finishes("r1", 0, api.StateSucceeded, "")
	r.finishes("r1", 1, api.StateRolledBack, api.ErrorHealth)
	r.finishes("r1", 2, api.StateFailed, api.ErrorHealth)
	again := version("r2", "1.0.0")
	again.Selector, again.RetryOf = api.Selector{Agents: []string{agentName(1), agentName(2)}}, "r1"
	r.must(again)
	r.finishes("r2", 1, api.StateSucceeded, "")
	require.Equal(t, "1.0.0 by r1", r.desired(1, "1.0.0"))
	require.Len(t, r.Machine.index.assignments, 1)

	r.must(Unassign{"r1"})
	again.ID, again.Selector, again.Members = "r4", api.Selector{All: true}, bitmapOf(2)
	r.must(again)
	require.Len(t, r.Pending(agentName(2), nil, 0), 1)
	require.Empty(t, r.Assignments(), "a retry does not assign")
	other := again
	other.ID, other.Version = "r3", "2.0.0"
	r.refuses(api.CodeConflict, other)
	other.RetryOf = "r9"
	r.refuses(api.CodeNotFound, other)
	r.reopened()
}
