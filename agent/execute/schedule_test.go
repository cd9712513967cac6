package execute

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestWhenTheNextScanIsDue(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	started := schedule{now, scanDelay}
	require.Equal(t, scanDelay, started.wait(now, time.Time{}, day), "a new machine")
	require.Equal(t, time.Minute, started.wait(now, time.Time{}, time.Minute), "a short interval")
	require.Equal(t, 20*time.Hour, started.wait(now, now.Add(-4*time.Hour), day), "a restart keeps the schedule")
	require.Equal(t, scanDelay, started.wait(now, now.Add(300*day), day), "the clock was ahead")
	require.Equal(t, scanRetry, schedule{now, scanRetry}.wait(now, now.Add(-day), day), "the scan has failed")
}

func TestScansDoNotPileUpWithoutALink(t *testing.T) {
	m := newMachine(t, "1.0")
	for pending := range 3 {
		require.NoError(t, m.journal.ReportScan(&api.Inventory{Pending: pending}))
	}
	reports := outbox(t, m.journal)
	require.Len(t, reports, 1)
	require.Equal(t, 2, reports[0].Inventory.Pending)
	last, err := m.journal.LastScan()
	require.NoError(t, err)
	require.True(t, last.Equal(reports[0].At))
}
