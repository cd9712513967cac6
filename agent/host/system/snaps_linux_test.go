package system

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSnapsUpdateUnlessTheyAreHeld(t *testing.T) {
	s := &System{Root: t.TempDir()}
	write := func(name, text string) {
		require.NoError(t, os.MkdirAll(filepath.Dir(s.Path(name)), 0o755))
		require.NoError(t, os.WriteFile(s.Path(name), []byte(text), 0o644))
	}
	write("usr/bin/snap", "")
	require.False(t, s.SnapsUpdate(), "there is no snap")
	write("var/lib/snapd/snaps/lxd_31333.snap", "")
	require.True(t, s.SnapsUpdate())
	for hold, updates := range map[string]bool{"forever": false, "2999-01-01T00:00:00Z": false, "2020-01-01T00:00:00+01:00": true} {
		write("var/lib/snapd/state.json", `{"data":{"config":{"core":{"refresh":{"hold":"`+hold+`"},"seed":{"loaded":true}}}},"changes":{}}`)
		require.Equal(t, updates, s.SnapsUpdate(), hold)
	}
	write("var/lib/snapd/state.json", `{"data":{}}`)
	write("etc/systemd/system/other.service", "")
	require.NoError(t, os.Symlink(os.DevNull, s.Path("etc/systemd/system/snapd.service")))
	require.False(t, s.SnapsUpdate(), "snapd is masked")
}
