package execute

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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
