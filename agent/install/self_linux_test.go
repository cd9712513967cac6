package install

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSelfMustKnowTheConfiguration(t *testing.T) {
	path := filepath.Join(t.TempDir(), "earlier")
	script := "#!/bin/sh\n[ $3 != --later=0 ] || echo unknown flag >&2\nexit 2\n"
	require.NoError(t, os.WriteFile(path, []byte(script), 0o755))
	s := &selfInstaller{host: &Host{Flags: []string{"label"}}}
	require.NoError(t, s.checkFlagsSupported(t.Context(), path), "only the value is wrong")
	s.host.Flags = append(s.host.Flags, "later")
	require.ErrorContains(t, s.checkFlagsSupported(t.Context(), path), "does not know later")
}
