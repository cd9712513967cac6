package patches

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDatesAsPeopleTypeThem(t *testing.T) {
	t.Setenv("TZ", "UTC")
	now := time.Date(2027, 3, 31, 10, 0, 0, 0, time.UTC)
	for typed, want := range map[string]string{
		"2027-06-30": "2027-06-30", "30.6.2027": "2027-06-30", "30d": "2027-04-30", "in 2 weeks": "2027-04-14", "tomorrow": "2027-04-01", "2027-06": "2027-06-01",
	} {
		day, warning, err := endOfLastDay(typed, now)
		require.NoError(t, err)
		require.Equal(t, want+"T23:59:59Z", day.Format(time.RFC3339), typed)
		require.Equal(t, typed == "2027-06", warning != "", typed)
	}
	_, _, err := endOfLastDay("06/07/2027", now)
	require.ErrorContains(t, err, "2027-06-07, or 2027-07-06")

	for typed, want := range map[string]string{
		"": "2027-03", "last month": "2027-02", "December": "2026-12", "mar": "2027-03", "2027-1": "2027-01", "12/2026": "2026-12", "Jan 2027": "2027-01", "3d": "3d",
	} {
		require.Equal(t, want, monthOf(typed, now), typed)
	}
}

func TestLastDayEndsOnThisComputersClock(t *testing.T) {
	t.Setenv("TZ", "America/Los_Angeles")
	now := time.Date(2027, 3, 2, 3, 0, 0, 0, time.UTC) // there still 1 March
	for typed, want := range map[string]string{
		"today": "2027-03-02T07:59:59Z", "2027-03-14": "2027-03-15T06:59:59Z", "30d": "2027-04-01T06:59:59Z", "2027-03-14 UTC": "2027-03-14T23:59:59Z",
		"2027-03-31T00:00:00Z": "2027-03-31T23:59:59Z", "2027-03-31 00:30 +02:00": "2027-03-31T21:59:59Z",
	} {
		end, _, err := endOfLastDay(typed, now)
		require.NoError(t, err)
		require.Equal(t, want, end.Format(time.RFC3339), typed)
	}
}
