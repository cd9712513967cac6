package system

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestArchIsThatOfTheSystem(t *testing.T) {
	s := &System{Root: t.TempDir()}
	require.Equal(t, "arm64", s.archFor("arm64"), "there is no shell")
	require.NoError(t, os.Mkdir(s.Path("bin"), 0o755))
	for shell, want := range map[string]string{"\x7fELF\x01\x01": "arm", "\x7fELF\x02\x01": "arm64", "\x7fE": "arm64"} {
		require.NoError(t, os.WriteFile(s.Path("bin/sh"), []byte(shell), 0o755))
		require.Equal(t, want, s.archFor("arm64"))
		require.Equal(t, "amd64", s.archFor("amd64"))
	}
}
