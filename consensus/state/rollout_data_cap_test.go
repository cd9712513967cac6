package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// queues leases the due command to agent i, whose download then waits for the allowance of its site.
func (r *rig) queues(i int) string {
	r.Helper()
	wait := waitsAgain(r.downloads(i))
	wait.Phase = api.PhaseQueued
	r.must(wait)
	return wait.CommandID
}

// Nodes give a rollout to sites with an allowance 45 days. Its waves and its follow-ups outlast a period.
func TestWaitForTheNextPeriodIsNoFailure(t *testing.T) {
	const day = 24 * time.Hour
	r := held(t, 2)
	r.must(planned(version("r1", "1.0.0"), api.Plan{Waves: []api.Wave{{Agents: 1}}, MaxFailurePercent: 5, Expiry: api.Duration(45 * day)}))
	canary := r.due(2)[0]
	waitsAndInstalls := func() {
		id := r.queues(canary)
		for range 31 {
			require.NotEqual(t, api.RolloutHalted, r.after(day, 2).State)
			require.Equal(t, api.StateRunning, r.state(id))
		}
		require.True(t, r.asks(canary, id))
		r.reports(id, api.StateSucceeded, "")
	}
	waitsAndInstalls()
	r.finishes("r1", 1-canary, api.StateSucceeded, "")
	require.Equal(t, 2, r.after(0, 2).Counts[api.StateSucceeded])

	r.must(FollowUp{AgentID: agentName(canary), Artifact: "app"}) // it has lost the file
	waitsAndInstalls()
}

// The allowance was set after the rollout had begun, or an operator chose the expiry.
func TestWaitBeyondTheExpiryGoesOnInAFollowUp(t *testing.T) {
	r := held(t, 1)
	r.must(planned(version("r1", "1.0.0"), api.Plan{MaxFailurePercent: 5, PerSite: 1}))
	id := r.queues(0)
	for range 31 {
		require.Empty(t, r.after(24*time.Hour, 1).Reason, "it has not halted")
		if r.state(id) == api.StateTimedOut {
			require.Equal(t, "1.0.0 by r1", r.desired(0, ""))
			r.must(FollowUp{AgentID: agentName(0), Artifact: "app"})
		}
		if r.state(id) != api.StateRunning { // a follow-up gives the command back when it is renewed
			id = r.queues(0)
		}
	}
	require.Equal(t, api.TryID("r1.1", agentName(0), 2), id)
	r.must(begins(id))
	r.reports(id, api.StateSucceeded, "")
}
