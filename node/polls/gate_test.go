package polls

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestCommandWaitsForTheWindowOfItsRollout(t *testing.T) {
	window, err := api.ParseWindow("mon 02:00-04:00 UTC")
	require.NoError(t, err)
	plan := &api.Plan{Windows: []api.Window{window}}
	monday := time.Date(2026, time.March, 2, 0, 0, 0, 0, time.UTC)
	const closed = "the maintenance window of the rollout is closed"
	for after, want := range map[time.Duration]string{
		2*time.Hour - time.Minute: closed, 2 * time.Hour: "", 4*time.Hour - time.Minute: "", 4 * time.Hour: closed, 27 * time.Hour: closed,
	} {
		gate := new(Polls).gate(&api.PollRequest{}, api.Settings{}, monday.Add(after))
		require.Equal(t, want, gate(&api.Command{Kind: api.KindInstall}, plan, 0), after)
	}
}
