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
