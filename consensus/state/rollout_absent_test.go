package state

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestMachineThatWasMerelyOffIsNoFailure(t *testing.T) {
	for name, c := range map[string]struct {
		before   func(*rig)
		failures int
	}{
		"it never polled":    {func(*rig) {}, 0},
		"it was downloading": {func(r *rig) { r.downloads(1) }, 0},
		"it was ready":       {func(r *rig) { r.must(waitsAgain(r.downloads(1))) }, 0},
		"it had begun":       {func(r *rig) { r.must(begins(r.downloads(1))) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := held(t, 2)
			r.must(version("r1", "1.0.0"))
			r.ends(0, api.StateSucceeded)
			c.before(r)
			r.after(0, 2, 1)
			r.after(time.Duration(api.DefaultExpiry), 2, 1)
			got := r.after(time.Duration(api.DefaultTimeout), 2, 1)
			require.Equal(t, []any{api.RolloutDone, 1, c.failures}, []any{got.State, got.Counts[api.StateTimedOut], got.Failures()})
		})
	}
}

func TestLateFailureOfAnAbsentMachineCounts(t *testing.T) {
	r := held(t, 2)
	r.must(version("r1", "1.0.0"))
	r.ends(0, api.StateSucceeded)
	id := r.downloads(1)
	r.after(0, 2, 1)
	require.Equal(t, 1, r.after(time.Duration(api.DefaultTimeout), 2, 1).Absent)
	r.reports(id, api.StateFailed, api.ErrorInstall)
	got := r.after(0, 2)
	require.Equal(t, 1, got.Failures())
}
