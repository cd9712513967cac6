package poll

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/packages"
	"redflag/api"
)

func TestReadinessOfThisMachine(t *testing.T) {
	r := Readiness(t.Context(), t.TempDir(), 0, packages.Of(&system.System{}), nil, nil)
	require.Positive(t, *r.DiskFree)
	require.GreaterOrEqual(t, *r.DiskTotal, *r.DiskFree)
	require.Empty(t, r.Degraded)
}

func TestOwnWindowBlocks(t *testing.T) {
	now := time.Now().UTC()
	shut := api.Window{Days: []int{(int(now.Weekday()) + 3) % 7}, From: 0, To: 60, Zone: "UTC"}
	r := Readiness(t.Context(), t.TempDir(), 0, packages.Of(&system.System{Root: t.TempDir()}), []api.Window{shut}, nil)
	require.False(t, *r.WindowOpen)
	require.Equal(t, "window", r.Blocked[0].Gate)
	require.Contains(t, r.Conditions(), "window_shut")
	require.Contains(t, api.Gates{}.Closed(r, 0), "window")
}
