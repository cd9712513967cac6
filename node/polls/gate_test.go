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
		check := gate(nil, api.Settings{}, true, monday.Add(after), openings{})
		require.Equal(t, want, check(&api.Command{Kind: api.KindInstall}, plan, 0), after)
	}
}

func TestWhatAnAgentChecksItselfDoesNotKeepItsCommand(t *testing.T) {
	now, install := time.Date(2026, time.December, 24, 12, 0, 0, 0, time.UTC), &api.Command{Kind: api.KindInstall}
	held := &api.Readiness{Blocked: []api.Blocked{{Gate: api.GateHold, Reason: "till.lock"}}}
	require.Empty(t, gate(held, api.Settings{}, true, now, openings{})(install, &api.Plan{}, 0))

	frozen, ahead := api.Settings{Values: map[api.SettingKey]string{api.SettingFreeze: "2026-12-24"}}, &api.Plan{FetchAhead: true}
	require.Empty(t, gate(held, frozen, true, now, openings{})(install, ahead, 0))
	require.Contains(t, gate(nil, frozen, false, now, openings{})(install, ahead, 0), "frozen", "an earlier agent would install at once")
	require.Contains(t, gate(nil, frozen, true, now, openings{})(install, &api.Plan{}, 0), "frozen")
}

func TestEarlierAgentsGetWindowsThatTheyCanRead(t *testing.T) {
	monthly := api.Settings{Values: map[api.SettingKey]string{api.SettingWindows: "second tuesday 02:00-05:00"}}
	c := &api.Command{Kind: api.KindInstall}
	require.Empty(t, gate(nil, monthly, false, time.Date(2027, time.January, 12, 2, 0, 0, 0, time.UTC), openings{})(c, &api.Plan{}, 0))
	require.Equal(t, "tue 02:00-05:00 UTC", c.Windows)
}
