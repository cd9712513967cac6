package polls

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
)

// gateAt returns the reasons of a gate for an agent of this version.
func gateAt(r *api.Readiness, s api.Settings, now time.Time) func(*api.Command, *api.Plan, int64) string {
	g := &gate{seen: &api.Presence{Readiness: r, LastPoll: now, Protocol: protocol.Current}, settings: s, timed: openings{}}
	return func(c *api.Command, plan *api.Plan, payload int64) string { return g.closed(c, plan, payload).Reason }
}

func TestCommandWaitsForTheWindowOfItsRollout(t *testing.T) {
	window, err := api.ParseWindow("mon 02:00-04:00 UTC")
	require.NoError(t, err)
	plan := &api.Plan{Windows: []api.Window{window}}
	monday := time.Date(2026, time.March, 2, 0, 0, 0, 0, time.UTC)
	const closed = "the maintenance window of the rollout is closed"
	for after, want := range map[time.Duration]string{
		2*time.Hour - time.Minute: closed, 2 * time.Hour: "", 4*time.Hour - time.Minute: "", 4 * time.Hour: closed, 27 * time.Hour: closed,
	} {
		check := gateAt(nil, api.Settings{}, monday.Add(after))
		require.Equal(t, want, check(&api.Command{Kind: api.KindInstall}, plan, 0), after)
	}
}

func TestWhatAnAgentChecksItselfDoesNotKeepItsCommand(t *testing.T) {
	now, install := time.Date(2026, time.December, 24, 12, 0, 0, 0, time.UTC), &api.Command{Kind: api.KindInstall}
	held := &api.Readiness{Blocked: []api.Blocked{{Gate: api.GateHold, Reason: "till.lock"}}}
	require.Empty(t, gateAt(held, api.Settings{}, now)(install, &api.Plan{}, 0))

	frozen, ahead := api.Settings{Values: map[api.SettingKey]string{api.SettingFreeze: "2026-12-24"}}, &api.Plan{FetchAhead: true}
	require.Empty(t, gateAt(held, frozen, now)(install, ahead, 0))
	require.Contains(t, gateAt(nil, frozen, now)(install, &api.Plan{}, 0), "frozen")
}

func TestWhoDownloadsEarly(t *testing.T) {
	yes, no := true, false
	nights := api.Settings{Values: map[api.SettingKey]string{api.SettingWindows: "daily 02:00-05:00 UTC"}}
	shared := &nextOpenings{} // no case may get the opening of another
	for name, tc := range map[string]struct {
		change      func(*gate, *api.Command)
		sent, early bool
	}{
		"outside its window":     {func(*gate, *api.Command) {}, true, true},
		"inside its window":      {func(g *gate, _ *api.Command) { g.settings = api.Settings{} }, true, false},
		"outside its own window": {func(g *gate, _ *api.Command) { g.settings, g.seen.Readiness.WindowOpen = api.Settings{}, &no }, true, true},
		"reboot":                 {func(_ *gate, c *api.Command) { c.Kind = api.KindReboot }, false, false},
		"metered canary":         {func(g *gate, _ *api.Command) { g.seen.Readiness.Metered = &yes }, false, false},
		"canary with a data cap": {func(g *gate, _ *api.Command) { g.hasDataCap = true }, false, false},
		"data cap, later wave":   {func(g *gate, c *api.Command) { g.hasDataCap, c.RolloutID = true, "proved" }, true, true},
		"rollout expires first":  {func(_ *gate, c *api.Command) { c.RolloutID = "short" }, false, false},
		"freeze until after the expiry": {func(g *gate, _ *api.Command) {
			g.settings = api.Settings{Values: map[api.SettingKey]string{api.SettingFreeze: "2030-05-06..2030-05-31"}}
		}, false, false},
		"own window in time":      {func(g *gate, _ *api.Command) { g.seen.Machine = api.Machine{Zone: "UTC", Windows: "wed 02:00-03:00"} }, true, true},
		"own window too late":     {func(g *gate, _ *api.Command) { g.seen.Machine = api.Machine{Zone: "UTC", Windows: "sun 02:00-03:00"} }, false, false},
		"windows that never meet": {func(g *gate, _ *api.Command) { g.seen.Machine = api.Machine{Zone: "UTC", Windows: "daily 06:00-07:00"} }, false, false},
	} {
		seen := &api.Presence{LastPoll: time.Date(2030, 5, 6, 12, 0, 0, 0, time.UTC), Protocol: protocol.Current, Readiness: &api.Readiness{}}
		g := &gate{seen: seen, settings: nights, timed: openings{}}
		g.awaitsFirstWave = func(id string) bool { return id != "proved" }
		g.nextOpenings = shared
		g.expiryOf = func(id string) time.Time {
			if id == "short" {
				return seen.LastPoll.Add(time.Hour)
			}
			return seen.LastPoll.Add(72 * time.Hour)
		}
		c := &api.Command{Kind: api.KindInstall}
		tc.change(g, c)
		why := g.closed(c, &api.Plan{DownloadEarly: true}, 0)
		require.Equal(t, []bool{tc.sent, tc.early}, []bool{why.Code == "", len(g.early) > 0}, name)
	}
}

func TestUrgentCommandWaitsForABindingFreeze(t *testing.T) {
	seen := &api.Presence{LastPoll: time.Date(2030, 5, 6, 12, 0, 0, 0, time.UTC), Protocol: protocol.Current}
	g := &gate{seen: seen, timed: openings{}, binding: map[string]string{"scoped": "2030-05-06"}}
	g.settings.Values = map[api.SettingKey]string{api.SettingFreeze: "2030-05-06; 2030-05-07"}
	wait := func(rollout string) api.WaitCode {
		return g.closed(&api.Command{RolloutID: rollout, Kind: api.KindInstall}, &api.Plan{Urgent: true, FetchAhead: true}, 0).Code
	}
	require.NotEmpty(t, wait("scoped"))
	require.Empty(t, wait("unscoped"))
	seen.LastPoll = seen.LastPoll.AddDate(0, 0, 1)
	require.Empty(t, wait("scoped"), "it passes the scope's own freeze")
}

func TestIgnoreWindowsLiftsOnlyWindowsAndOnlyForADay(t *testing.T) {
	noon := time.Date(2026, time.December, 24, 12, 0, 0, 0, time.UTC)
	windows, err := api.ParseWindows("daily 03:00-04:00 UTC")
	require.NoError(t, err)
	install, now := &api.Command{Kind: api.KindInstall}, new(waits.WithLiftEnd(api.Plan{IgnoreWindows: true, Windows: windows}, noon))
	nights := api.Settings{Values: map[api.SettingKey]string{api.SettingWindows: "daily 02:00-05:00 UTC"}}
	require.Contains(t, gateAt(nil, nights, noon)(install, &api.Plan{}, 0), "window")
	require.Empty(t, gateAt(nil, nights, noon)(install, now, 0))
	require.Contains(t, gateAt(nil, nights, noon.Add(24*time.Hour))(install, now, 0), "window")

	nights.Values[api.SettingFreeze] = "2026-12-24"
	require.Contains(t, gateAt(nil, nights, noon)(install, now, 0), "frozen")
}
