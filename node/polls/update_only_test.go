package polls

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
)

func TestOldAgentGetsOnlyItsUpdate(t *testing.T) {
	for number := protocol.First; number <= protocol.Current; number++ {
		for _, kind := range api.Kinds {
			g := &gate{seen: &api.Presence{Protocol: number}, timed: openings{}, isIrreversible: func(string, string) bool { return false }}
			var want api.WaitCode
			if number < 5 && kind != api.KindUpdateAgent {
				want = waits.Unsupported
			}
			require.Equal(t, want, g.closed(&api.Command{Kind: kind}, &api.Plan{}, 0).Code, "%s with protocol %d", kind, number)
		}
	}
}

func TestNodeEnforcesThePlanOfAnUpdateOrLeavesItOut(t *testing.T) {
	friday := time.Date(2027, time.January, 15, 3, 0, 0, 0, time.UTC)
	windows := func(text string) []api.Window {
		all, err := api.ParseWindows(text)
		require.NoError(t, err)
		return all
	}
	gates := api.Gates{DiskFree: 1, LoadPercent: 50, Power: true, PackageLock: true, Unmetered: true}
	for name, tc := range map[string]struct {
		plan            api.Plan
		windows, freeze string
		readiness       *api.Readiness
		want            api.WaitCode
	}{
		"on its date":               {plan: api.Plan{Windows: windows("2027-01-15 02:00-05:00")}},
		"before its date":           {plan: api.Plan{Windows: windows("2027-01-22 02:00-05:00")}, want: waits.RolloutWindow},
		"after a monthly day":       {windows: "second tue +3 02:00-05:00"},
		"in a local window":         {windows: "daily 02:00-05:00 local"},
		"outside of a local window": {windows: "daily 12:00-13:00 local", want: waits.Window},
		"frozen in some zone":       {freeze: "2027-01-14 local", want: waits.Freeze},
		"fetching ahead":            {plan: api.Plan{FetchAhead: true}, windows: "sun 02:00-05:00", want: waits.Window},
		"closed fetch window":       {plan: api.Plan{FetchAhead: true, FetchWindows: windows("sun 02:00-05:00")}},
		"ignoring windows":          {plan: waits.WithLiftEnd(api.Plan{IgnoreWindows: true}, friday), windows: "sun 02:00-05:00", want: waits.Window},
		"gates without values":      {plan: api.Plan{Gates: gates}},
		"closed gate":               {plan: api.Plan{Gates: gates}, readiness: &api.Readiness{Metered: new(true)}, want: waits.Gate},
		"its own window":            {readiness: &api.Readiness{Blocked: []api.Blocked{{Gate: "window"}}}, want: waits.OwnWindow},
	} {
		for number := protocol.First; number < protocol.AllCommands; number++ {
			g := &gate{seen: &api.Presence{Protocol: number, LastPoll: friday, Readiness: tc.readiness}, timed: openings{}}
			g.settings.Values = map[api.SettingKey]string{api.SettingWindows: tc.windows, api.SettingFreeze: tc.freeze}
			c := &api.Command{Kind: api.KindUpdateAgent}
			require.Equal(t, tc.want, g.closed(c, &tc.plan, 1).Code, "%s with protocol %d", name, number)
			require.Empty(t, c.Windows, "the agent may not be able to read them")
		}
	}
}
