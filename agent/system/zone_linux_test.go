package system

import (
	"os"
	"testing"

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
