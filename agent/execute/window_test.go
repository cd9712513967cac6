package execute

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/journal"
	"redflag/api"
)

func TestRestartNeedsAllWindows(t *testing.T) {
	own, err := api.ParseWindows("daily 01:00-04:00")
	require.NoError(t, err)
	ofRollout, err := api.ParseWindows("sat 00:00-24:00; mon 03:00-09:00 Europe/Berlin")
	require.NoError(t, err)
	e, cmd := &Executor{windows: own}, api.Command{Windows: api.FormatWindows(ofRollout)}
	for hour, want := range []bool{false, false, true, true, false} {
		monday := time.Date(2026, 1, 5, hour, 30, 0, 0, time.UTC)
		require.Equal(t, want, e.mayRestart(cmd, monday), monday)
	}
}

func TestRestartWaitsForTheWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, midnight := newMachine(t), time.Now().UTC() // the clock of synctest starts at midnight
		var err error
		m.windows, err = api.ParseWindows("daily 00:10-04:00 UTC")
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.ErrorIs(t, m.awaitWindow(ctx, m.log, &journal.Entry{}), context.DeadlineExceeded)
		require.NoError(t, m.awaitWindow(t.Context(), m.log, &journal.Entry{}))
		require.WithinRange(t, time.Now(), midnight.Add(10*time.Minute), midnight.Add(10*time.Minute+time.Second))
	})
}
