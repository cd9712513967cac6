package system

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestZone(t *testing.T) {
	s := &System{Root: t.TempDir()}
	require.NoError(t, os.Mkdir(s.Path("etc"), 0o700))
	require.NoError(t, os.WriteFile(s.Path("etc/timezone"), []byte("Europe/Berlin\n"), 0o600))
	require.Equal(t, "Europe/Berlin", s.Zone())
	require.NoError(t, os.Symlink("../usr/share/zoneinfo/Asia/Tokyo", s.Path("etc/localtime")))
	require.Equal(t, "Asia/Tokyo", s.Zone(), "timedatectl changes only the link")
}

func TestZoneWithoutAName(t *testing.T) {
	for name, want := range map[string]string{"Europe/Rome": "Europe/Berlin", "Asia/Tokyo": "Etc/GMT-9", "Australia/Broken_Hill": "Australia/Adelaide", "UTC": "Etc/GMT+0"} {
		zone, err := time.LoadLocation(name)
		require.NoError(t, err)
		require.Equal(t, want, zoneLike(zone, time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)))
	}
}

func TestUserZoneIsRightOrUnknown(t *testing.T) {
	for tz, want := range map[string]string{
		"Europe/Rome": "Europe/Rome", ":Asia/Tokyo": "Asia/Tokyo", "": "UTC", "Etc/UTC": "UTC", "UTC0": "UTC", "right/Europe/Rome": "Europe/Rome",
		"CET-1CEST,M3.5.0,M10.5.0/3": "", "Europe/Berln": "",
	} {
		t.Setenv("TZ", tz)
		require.Equal(t, want, UserZone(), tz)
	}
	rome, err := time.LoadLocation("Europe/Rome")
	require.NoError(t, err)
	now := time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)
	for claimed, want := range map[string]string{"Europe/Rome": "Europe/Rome", "": "Europe/Berlin", "Etc/UTC": "Europe/Berlin", "Africa/Lagos": "Europe/Berlin"} {
		require.Equal(t, want, nameOfClock(rome, claimed, now), claimed)
	}
	require.Equal(t, "UTC", nameOfClock(time.UTC, "", now))
	require.Empty(t, nameOfClock(time.FixedZone("", 20*60), "", now))
}
