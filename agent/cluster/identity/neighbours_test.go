package identity

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNeighboursGetOnlyMetadata(t *testing.T) {
	s := NewTargets(t.TempDir(), nil, nil)
	const file = `{"signed":{"version":2}}`
	require.NoError(t, os.Mkdir(s.dir, 0o700))
	for _, name := range []string{"root.json", "../clock.json"} {
		require.NoError(t, os.WriteFile(filepath.Join(s.dir, name), []byte(file), 0o600))
	}
	b, err := s.Stored("2.root.json")
	require.NoError(t, err)
	require.Equal(t, file, string(b))
	for _, name := range []string{"3.root.json", "timestamp.json", "../clock.json", "2.x/../../clock.json", ""} {
		_, err := s.Stored(name)
		require.ErrorIs(t, err, fs.ErrNotExist, name)
	}
}
