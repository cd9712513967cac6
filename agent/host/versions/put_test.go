package versions

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// A small disk has no room for what a postponed install has left, beside the next attempt.
func TestPutRemovesAnEarlierAttemptFirst(t *testing.T) {
	s, err := Open(t.TempDir())
	require.NoError(t, err)
	r := &Record{Name: "app", Version: "1", FileName: "file"}
	for range 2 {
		require.NoError(t, s.Put(r, func(dir string) error {
			require.NoDirExists(t, s.Files(r))
			return os.WriteFile(filepath.Join(dir, r.FileName), nil, 0o600)
		}))
	}
}
