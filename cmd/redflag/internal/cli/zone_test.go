package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestTypedValuesAreInThisComputersZone(t *testing.T) {
	t.Setenv("TZ", "America/Los_Angeles")
	windows, err := WindowsFlag([]string{"sat 2am-5am; sun 2am-5am local", "mon 2am-5am UTC"})
	require.NoError(t, err)
	require.Equal(t, "sat 02:00-05:00 America/Los_Angeles; sun 02:00-05:00 local; mon 02:00-05:00 UTC", api.FormatWindows(windows))

	at, err := ParseMoment("2027-07-01 08:00")
	require.NoError(t, err)
	require.Equal(t, "2027-07-01T15:00:00Z", at)
}

// Each setting whose example names a zone must take this computer's, and show a stored value without one as UTC.
func TestEverySettingWithAZoneGetsOne(t *testing.T) {
	t.Setenv("TZ", "Asia/Tokyo")
	found := 0
	for _, spec := range api.SettingSpecs {
		_, example, _ := strings.Cut(spec.Unit, "such as ")
		example, _, _ = strings.Cut(example, ";")
		if !strings.Contains(example, " Europe/Berlin") {
			continue
		}
		found++
		typed := strings.Replace(example, " Europe/Berlin", "", 1)
		stored, err := SettingValue(spec, typed)
		require.NoError(t, err)
		require.Equal(t, strings.Replace(example, "Europe/Berlin", "Asia/Tokyo", 1), stored)
		require.Equal(t, strings.Replace(example, "Europe/Berlin", "UTC", 1), SettingText(spec.Key, typed))
	}
	require.GreaterOrEqual(t, found, 5)
}

func TestUnknownZoneRefusesOnlyWhatNeedsIt(t *testing.T) {
	t.Setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
	_, err := WindowsFlag([]string{"02:00-05:00"})
	require.ErrorContains(t, err, "time zone is not known")
	_, err = ParseTime("08:00", time.Now())
	require.ErrorContains(t, err, "time zone is not known")

	_, err = WindowsFlag([]string{"02:00-05:00 Europe/Berlin"})
	require.NoError(t, err)
	for _, typed := range []string{"3d", "08:00 UTC", "2027-01-09 08:00 +01:00"} {
		_, err = ParseTime(typed, time.Now())
		require.NoError(t, err, typed)
	}
}
