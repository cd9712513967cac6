package waits

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// On 28 March 2027 the clocks of Berlin go from 02:00 to 03:00, and on 31 October from 03:00 to 02:00.
func TestNextOpening(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ windows, from, want string }{
		{"third tuesday 02:00-05:00 Europe/Berlin", "2027-01-01 12:00", "2027-01-19 01:00"},
		{"third tuesday 02:00-05:00; sun 3:00-4:00", "2027-01-01 12:00", "2027-01-03 03:00"},
		{"last friday 22:00-04:00", "2027-01-30 03:00", "2027-01-30 03:00"},
		{"last friday 22:00-04:00", "2027-01-30 04:00", "2027-02-26 22:00"},
		{"sun 02:30-05:00 Europe/Berlin", "2027-03-27 12:00", "2027-03-28 01:00"},
		{"sun 02:00-03:00 Europe/Berlin", "2027-03-27 12:00", "2027-04-04 00:00"},
		{"sun 01:00-02:30 Europe/Berlin", "2027-10-31 00:45", "2027-10-31 01:00"},
		{"fri 02:00-03:00 Europe/Berlin", "2040-12-31 12:00", "2041-01-04 01:00"}, // the last day of a leap year
	} {
		list, err := api.ParseWindows(c.windows)
		require.NoError(t, err)
		from, err := time.Parse("2006-01-02 15:04", c.from)
		require.NoError(t, err)
		opens := NextOpening(list, from)
		require.Equal(t, c.want, opens.UTC().Format("2006-01-02 15:04"), c)
		require.True(t, api.WindowsOpen(list, opens), c)
	}
}

func TestIgnoreWindowsKeepsThoseOfTheMachine(t *testing.T) {
	noon := time.Date(2026, time.March, 2, 12, 0, 0, 0, time.UTC)
	nights := api.Settings{Values: map[api.SettingKey]string{api.SettingWindows: "daily 02:00-05:00 UTC"}}
	mornings, err := api.ParseWindows("daily 04:00-06:00 UTC")
	require.NoError(t, err)
	plan := WithLiftEnd(api.Plan{IgnoreWindows: true}, noon)
	calendar := func(own string, until time.Time) *Calendar {
		return NewCalendar(api.KindInstall, false, mornings, nights, api.Machine{Windows: own}).IgnoreWindows(until)
	}
	require.Equal(t, RolloutWindow, calendar("", time.Time{}).Closed(noon).Code)
	require.Equal(t, OwnWindow, calendar("daily 03:00-04:00 UTC", plan.IgnoreWindowsUntil).Closed(noon).Code)

	lifted, dayLater := calendar("", plan.IgnoreWindowsUntil), noon.Add(24*time.Hour)
	require.True(t, lifted.Open(dayLater.Add(-time.Second)))
	next, _ := lifted.Next(dayLater)
	require.Equal(t, dayLater.Add(16*time.Hour), next.UTC(), "the lift has ended")
}
