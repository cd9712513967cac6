//go:build unix

package apt

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyListsWithoutIndexAreFetchedAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	stays := map[string]bool{
		"deb.example.org_debian_dists_stable_InRelease":                      true,
		"deb.example.org_debian_dists_stable_main_binary-amd64_Packages.lz4": true,
		"flat.example.org_._Release":                                         true,
		"flat.example.org_._Packages":                                        true,
		"lock":                                                               true,
		"trusted.example.org_._Packages.lz4":                                 false,
	}
	for name := range stays {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	require.NoError(t, removeListsWithoutIndex(dir))
	require.FileExists(t, filepath.Join(dir, "trusted.example.org_._Packages.lz4"), "it is new")

	partial, lastUpdate := filepath.Join(dir, "partial"), time.Now().AddDate(0, 0, -6)
	require.NoError(t, os.Mkdir(partial, 0o700))
	require.NoError(t, os.Chtimes(partial, lastUpdate, lastUpdate))
	require.NoError(t, removeListsWithoutIndex(dir))
	for name, want := range stays {
		_, err := os.Stat(filepath.Join(dir, name))
		require.Equal(t, want, err == nil, name)
	}
}
