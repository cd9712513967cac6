package waits

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestManualHasEveryCode(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/waits.md")
	require.NoError(t, err)
	for _, code := range Codes() {
		require.Regexp(t, `(?m)^\| \*\*`+string(For(code).EndsBy)+".*`"+string(code)+"`", string(page))
	}
}

func TestToldKeepsTheWordsOfAnUnknownWait(t *testing.T) {
	require.Equal(t, api.Wait{Code: Gate, Reason: "something", EndsBy: api.EndsByMachines}, Told("", "something"))
	require.Equal(t, Other, Told("of_a_later_version", "something").Code)
}

func settings(windows, freeze string) api.Settings {
	return api.Settings{Values: map[api.SettingKey]string{api.SettingWindows: windows, api.SettingFreeze: freeze}}
}

func TestCalendar(t *testing.T) {
	monday := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	for name, tc := range map[string]struct {
		rollout, windows, freeze string
		machine                  api.Machine
		code                     api.WaitCode
		next                     string
	}{
		"open":              {next: "01-04 12:00"},
		"all lists meet":    {rollout: "sat,sun 01:00-04:00", windows: "sun 02:00-05:00", machine: api.Machine{Windows: "03:00-09:00"}, code: RolloutWindow, next: "01-10 03:00"},
		"they never meet":   {rollout: "sat 01:00-04:00", windows: "sun 02:00-05:00", code: RolloutWindow},
		"a date has passed": {windows: "2027-01-02 02:00-05:00", code: Window},
		"a far date":        {windows: "2029-06-02 02:00-05:00", code: Window, next: "06-02 02:00"},
		"after the freeze":  {windows: "second tue +3 02:00-05:00", freeze: "2027-01-10..2027-01-20", code: Window, next: "02-12 02:00"},
		"its own zone":      {windows: "02:00-05:00 local", machine: api.Machine{Zone: "Asia/Tokyo"}, code: Window, next: "01-04 17:00"},
		"frozen there":      {freeze: "2027-01-04 local", machine: api.Machine{Zone: "Asia/Tokyo"}, code: Freeze, next: "01-04 15:00"},
		"frozen anywhere":   {freeze: "2027-01-04 local", code: Freeze, next: "01-05 12:00"},
		"no zone":           {windows: "02:00-05:00 local", code: Unsupported},
		"a false zone":      {windows: "02:00-05:00 local", machine: api.Machine{Zone: "local"}, code: Unsupported},
		"any zone":          {windows: "02:00-05:00 local", freeze: "2027-01-04 local", machine: api.Machine{Zone: AnyZone}, next: "01-04 12:00"},
	} {
		ofRollout, err := api.ParseWindows(tc.rollout)
		require.NoError(t, err)
		c := NewCalendar(api.KindInstall, false, ofRollout, settings(tc.windows, tc.freeze), tc.machine)
		require.Equal(t, tc.code, c.Closed(monday).Code, name)
		if next, _ := c.Next(monday); tc.next == "" {
			require.Zero(t, next, name)
		} else {
			require.Equal(t, tc.next, next.UTC().Format("01-02 15:04"), name)
			require.Zero(t, c.Closed(next), name)
		}
	}
}

func TestEchoAndWarnings(t *testing.T) {
	now := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	s := settings("sat 2am-5am EST; 02:00-05:00 local", "2025-12-15..2026-01-06; 2027-01-01..2027-01-06; 2027-03-31 Europe/Berlin")
	require.Equal(t, []string{
		"window sat 02:00-05:00 EST, next on Sat 2027-01-09 02:00 EST",
		"window daily 02:00-05:00 local, next on Tue 2027-01-05 02:00 in each machine's zone",
		"freeze 2025-12-15..2026-01-06, in the past",
		"freeze 2027-01-01..2027-01-06, in force now",
		"freeze 2027-03-31 Europe/Berlin, next on Wed 2027-03-31 00:00 Europe/Berlin",
	}, Echo(nil, s, now))
	warnings := Warnings(nil, s, now)
	require.Len(t, warnings, 2)
	require.Contains(t, warnings[0], "America/New_York")
	require.Contains(t, warnings[1], "is in the past")
}

func TestClosedWindowNamesTheFreezeThatCoversIt(t *testing.T) {
	monday := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	for freeze, more := range map[string]string{
		"2027-01-01..2027-01-09": ", and changes are frozen through 2027-01-09",
		"2027-01-05":             ", and changes are frozen through 2027-01-05",
		"2027-01-04":             "",
		"2027-01-06":             "",
	} {
		c := NewCalendar(api.KindInstall, false, nil, settings("02:00-05:00", freeze), api.Machine{})
		require.Equal(t, Because(Window, For(Window).Reason+more), c.Closed(monday), freeze)
	}
}
