package polls

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
)

func noServices(string, string) []string { return nil }

// gateAt returns the reasons of a gate for an agent of this version, or of the first.
func gateAt(r *api.Readiness, s api.Settings, current bool, now time.Time) func(*api.Command, *api.Plan, int64) string {
	g := &gate{seen: &api.Presence{Readiness: r, LastPoll: now, Protocol: protocol.First}, settings: s, followsTerms: current, timed: openings{}}
	g.restartsServices = noServices
	if current {
		g.seen.Protocol = protocol.Current
	}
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
		check := gateAt(nil, api.Settings{}, true, monday.Add(after))
		require.Equal(t, want, check(&api.Command{Kind: api.KindInstall}, plan, 0), after)
	}
}

func TestWhatAnAgentChecksItselfDoesNotKeepItsCommand(t *testing.T) {
	now, install := time.Date(2026, time.December, 24, 12, 0, 0, 0, time.UTC), &api.Command{Kind: api.KindInstall}
	held := &api.Readiness{Blocked: []api.Blocked{{Gate: api.GateHold, Reason: "till.lock"}}}
	require.Empty(t, gateAt(held, api.Settings{}, true, now)(install, &api.Plan{}, 0))

	frozen, ahead := api.Settings{Values: map[api.SettingKey]string{api.SettingFreeze: "2026-12-24"}}, &api.Plan{FetchAhead: true}
	require.Empty(t, gateAt(held, frozen, true, now)(install, ahead, 0))
	require.Contains(t, gateAt(nil, frozen, false, now)(install, ahead, 0), "frozen", "an earlier agent would install at once")
	require.Contains(t, gateAt(nil, frozen, true, now)(install, &api.Plan{}, 0), "frozen")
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
		"agent of 1.1.0":         {func(g *gate, _ *api.Command) { g.seen.Protocol = protocol.Releases }, false, false},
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
		g := &gate{seen: seen, settings: nights, followsTerms: true, timed: openings{}, restartsServices: noServices}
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

func TestEarlierAgentsGetWindowsThatTheyCanRead(t *testing.T) {
	monthly := api.Settings{Values: map[api.SettingKey]string{api.SettingWindows: "second tuesday 02:00-05:00"}}
	c := &api.Command{Kind: api.KindInstall}
	require.Empty(t, gateAt(nil, monthly, false, time.Date(2027, time.January, 12, 2, 0, 0, 0, time.UTC))(c, &api.Plan{}, 0))
	require.Equal(t, "tue 02:00-05:00 UTC", c.Windows)
}

func TestAgentThatDoesNotKnowAWindowGetsItsCommandOnlyInside(t *testing.T) {
	friday, restarts := time.Date(2027, time.January, 15, 3, 0, 0, 0, time.UTC), api.RebootNever
	code := func(window string, at time.Time) api.WaitCode {
		windows, err := api.ParseWindows(window)
		require.NoError(t, err)
		g := &gate{
			seen: &api.Presence{LastPoll: at, Protocol: protocol.Terms}, followsTerms: true, timed: openings{},
			reboots: func(api.Kind, string, string) api.RebootPolicy { return restarts }, restartsServices: noServices,
		}
		c := &api.Command{Kind: api.KindInstall}
		why := g.closed(c, &api.Plan{Windows: windows, FetchAhead: true}, 0)
		require.Contains(t, []string{"fri 02:00-05:00 UTC", ""}, c.Windows)
		return why.Code
	}
	for _, window := range []string{"2027-01-15 02:00-05:00", "second tue +3 02:00-05:00"} {
		require.Empty(t, code(window, friday))
		require.Equal(t, waits.RolloutWindow, code(window, friday.AddDate(0, 0, -7)))
	}
	require.Equal(t, waits.Unsupported, code("02:00-05:00 local", friday))
	restarts = api.RebootIfNeeded
	require.Equal(t, waits.Unsupported, code("2027-01-15 02:00-05:00", friday), "it would not ask before the restart")
}

func TestUpgradedAgentGetsTheRealSettings(t *testing.T) {
	settings := api.Settings{Version: 7, Values: map[api.SettingKey]string{api.SettingWindows: "daily 02:00-05:00 local"}}
	seen := &api.Presence{Protocol: protocol.Terms, LastPoll: time.Now()}
	old := newSettings(seen, settings)
	require.Contains(t, old.Values[api.SettingFreeze], "..2999-12-31")
	require.Equal(t, old.Version, versionFor(seen, settings))
	seen.Protocol = protocol.Current
	require.NotEqual(t, old.Version, versionFor(seen, settings))
	require.Equal(t, settings, newSettings(seen, settings).Settings())
}

func TestUrgentCommandWaitsForABindingFreeze(t *testing.T) {
	seen := &api.Presence{LastPoll: time.Date(2030, 5, 6, 12, 0, 0, 0, time.UTC), Protocol: protocol.Current}
	g := &gate{seen: seen, followsTerms: true, timed: openings{}, binding: map[string]string{"scoped": "2030-05-06"}}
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
	require.Contains(t, gateAt(nil, nights, true, noon)(install, &api.Plan{}, 0), "window")
	require.Empty(t, gateAt(nil, nights, true, noon)(install, now, 0))
	require.Contains(t, gateAt(nil, nights, false, noon)(install, now, 0), "window", "an earlier agent keeps its windows")
	require.Contains(t, gateAt(nil, nights, true, noon.Add(24*time.Hour))(install, now, 0), "window")

	nights.Values[api.SettingFreeze] = "2026-12-24"
	require.Contains(t, gateAt(nil, nights, true, noon)(install, now, 0), "frozen")
}
