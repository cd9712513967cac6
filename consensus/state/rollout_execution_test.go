package state

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// transferred applies a report of an agent of rollout r1, and returns the totals of the rollout.
func (r *rig) transferred(agent string, s api.State, x api.Transfer) api.Transfer {
	r.Helper()
	progress := says(agent+"-"+string(s), api.CommandID("r1", agent), s)
	progress.Transfer = &x
	r.must(report(agent, progress))
	got, _ := r.Rollout("r1")
	return got.Transfer
}

func TestTotalsHaveEveryCount(t *testing.T) {
	r := fleet(t)
	r.must(firstNode, announce("n1", Level), lease("a1", "r1:a1"), lease("a4", "r1:a4"))
	r.transferred("a1", api.StateRunning, api.Transfer{Total: 100, Done: 40, FromFallback: 40})
	r.transferred("a1", api.StateSucceeded, api.Transfer{Total: 100, Done: 100, FromFallback: 100, Saved: 7})
	require.Equal(t, api.Transfer{Total: 200, Done: 200, FromPeers: 70, FromFallback: 130, Saved: 14},
		r.transferred("a4", api.StateSucceeded, api.Transfer{Total: 100, Done: 100, FromPeers: 70, FromFallback: 30, Saved: 7}))

	var fromNodes int64
	for _, step := range r.UpdateMetrics(api.UpdatesShortStep, epoch, r.now.Add(api.UpdatesShortStep)) {
		for _, sum := range step.Sums {
			fromNodes += sum.FromNodes
		}
	}
	require.EqualValues(t, 130, fromNodes, "the update metrics count HTTPS as bytes from nodes")

	r.must(lease("a2", "r1:a2"))
	got := r.transferred("a2", api.StateSucceeded, api.Transfer{FromFallback: math.MaxInt64, Saved: -5, NoDelta: api.NoDelta{NoBase: 3, Off: -1, Failed: math.MaxInt64}})
	require.Equal(t, api.NoDelta{NoBase: 3, Failed: 1 << 20}, got.NoDelta)
	require.Equal(t, []int64{130 + maxTransfer, 14}, []int64{got.FromFallback, got.Saved}, "no agent can make a sum overflow")
}
