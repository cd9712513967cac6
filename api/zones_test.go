package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyValuesWithoutAZoneGetOne(t *testing.T) {
	const zone = "America/Port-au-Prince"
	for key, forms := range map[SettingKey]map[string]string{
		SettingWindows: {
			"daily 02:00-05:00":                     "daily 02:00-05:00 " + zone,
			"sat 2 pm to 5 pm ; 10pm-midnight":      "sat 2 pm to 5 pm " + zone + " ; 10pm-midnight " + zone,
			"22:00-04:00 Etc/GMT-1; sun 1am-2am":    "22:00-04:00 Etc/GMT-1; sun 1am-2am " + zone,
			"02:00-05:00 local; 06:00-07:00 UTC":    "",
			"whenever; 02:00-05:00 Europe/Nowhere;": "",
		},
		SettingFreeze: {
			"2026-12-15 to 2027-1-6; 2027-03-31 local": "2026-12-15 to 2027-1-6 " + zone + "; 2027-03-31 local",
			FreezeExempt: "",
		},
		SettingSiteSchedule: {
			"mon 08:00-18:00 down=1 MB/s up=1mbit": "mon 08:00-18:00 " + zone + " down=1MB/s up=1mbit",
			"up=1mbit 08:00-18:00":                 "08:00-18:00 " + zone + " up=1mbit",
			"08:00-18:00 UTC  up=1mbit":            "",
		},
		SettingLeaderRegion: {"1am-2am": ""},
	} {
		spec, _ := Spec(key)
		for typed, want := range forms {
			if want == "" {
				want = typed
			} else {
				require.NoError(t, CheckSetting(key, want))
			}
			require.Equal(t, want, spec.WithZone(typed, zone))
			require.Equal(t, want, spec.WithZone(want, "UTC"))
		}
	}
}

func TestTimesAreOnThePersonsClock(t *testing.T) {
	now := time.Date(2027, 3, 15, 2, 0, 0, 0, time.UTC) // in Los Angeles still the 14th, which has 23 hours
	parse := func(typed, name string) (time.Time, error) {
		zone, err := time.LoadLocation(name)
		require.NoError(t, err)
		return ParseTimeIn(typed, now, zone)
	}
	for name, forms := range map[string]map[string]string{
		"America/Los_Angeles": {
			"08:00": "2027-03-14T15:00:00Z", "today": "2027-03-14T08:00:00Z", "tomorrow": "2027-03-15T07:00:00Z",
			"yesterday 22:00": "2027-03-14T06:00:00Z", "2027-07-01": "2027-07-01T07:00:00Z", "2027-03-14 02:30": "2027-03-14T10:30:00Z",
			"01:00 UTC": "2027-03-15T01:00:00Z", "today UTC": "2027-03-15T00:00:00Z", "2027-03-01 12:00 +01:00": "2027-03-01T11:00:00Z",
			"2027-03-01T12:00:00Z": "2027-03-01T12:00:00Z", "1d": "2027-03-14T02:00:00Z",
		},
		"America/Havana": {"2027-03-14": "2027-03-14T05:00:00Z", "2027-11-07": "2027-11-07T04:00:00Z"}, // midnight is skipped, and repeated
	} {
		for typed, want := range forms {
			at, err := parse(typed, name)
			require.NoError(t, err)
			require.Equal(t, want, at.Format(time.RFC3339), typed)
		}
	}
	_, err := parse("2026-10-25 02:30", "Europe/Berlin")
	require.ErrorContains(t, err, "2026-10-25T02:30:00+02:00, or 2026-10-25T02:30:00+01:00")
}
