package polls

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestOnlyARollbackPassesAFullDisk(t *testing.T) {
	now, rollback := time.Date(2030, 5, 6, 12, 0, 0, 0, time.UTC), &api.Command{Kind: api.KindRollback}
	full := gateAt(&api.Readiness{Degraded: "the disk is full", DiskFull: true, DiskFree: new(int64(0))}, api.Settings{}, now)
	// The disk is read-only too, or the agent would start a package manager without room.
	unable := gateAt(&api.Readiness{Degraded: "the disk is full", DiskFree: new(int64(0))}, api.Settings{}, now)
	for _, plan := range []*api.Plan{{}, {FetchAhead: true}} {
		require.Empty(t, full(rollback, plan, 0))
		require.Contains(t, full(&api.Command{Kind: api.KindInstall}, plan, 0), "degraded")
		require.Contains(t, unable(rollback, plan, 0), "degraded")
	}
	require.Contains(t, full(rollback, &api.Plan{Gates: api.Gates{DiskFree: 1}}, 0), "needed", "the operator has asked for room")
}
