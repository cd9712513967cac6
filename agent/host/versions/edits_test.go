package versions

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// withEdit installs a version, lets edit change its directory, removes it, and returns the report.
func withEdit(t *testing.T, s *Store, kind api.InstallType, edit func(dir string) error) []string {
	t.Helper()
	r := &Record{Name: "app", Version: "1", FileName: "file", Install: &api.Install{Type: kind}}
	require.NoError(t, s.Put(r, func(dir string) error {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "file"), []byte("published"), 0o600))
		return os.Chmod(filepath.Join(dir, "file"), r.Mode())
	}))
	require.NoError(t, edit(s.Files(r)))
	require.NoError(t, s.Prune("app"))
	require.NoDirExists(t, s.Files(r))
	notes, err := s.ReportEdits("app")
	require.NoError(t, err)
	return notes
}

func adding(size int64) func(string) error {
	return func(dir string) error {
		f, err := os.Create(filepath.Join(dir, "added"))
		if err != nil {
			return err
		}
		defer f.Close()
		return f.Truncate(size)
	}
}

func TestOnlyEditsAreKept(t *testing.T) {
	s, err := Open(t.TempDir())
	require.NoError(t, err)
	require.Empty(t, withEdit(t, s, api.InstallFile, func(string) error { return nil }))
	require.Empty(t, withEdit(t, s, api.InstallDeb, adding(1)), "the agent itself adds files there")
	require.NoDirExists(t, s.Path("app", dirEdited))

	notes := withEdit(t, s, api.InstallFile, adding(1))
	require.Len(t, notes, 1)
	require.Contains(t, notes[0], s.Path("app", dirEdited, "1-1"))
	kept, err := filepath.Glob(s.Path("app", dirEdited, "*", "*"))
	require.NoError(t, err)
	require.Equal(t, []string{s.Path("app", dirEdited, "1-1", "added")}, kept)
}

func TestKeptEditsAreBounded(t *testing.T) {
	s, err := Open(t.TempDir())
	require.NoError(t, err)
	withEdit(t, s, api.InstallFile, adding(1))
	require.Len(t, withEdit(t, s, api.InstallFile, adding(maxEditedBytes+1)), 1)
	require.Empty(t, withEdit(t, s, api.InstallFile, func(string) error { return nil }), "the newest stays, whatever its size")
	notes := withEdit(t, s, api.InstallFile, adding(1))
	require.Contains(t, notes[1], "deleted to make room: "+s.Path("app", dirEdited, "2-1"))
	require.DirExists(t, s.Path("app", dirEdited, "1-1"), "a large directory pushes no small one out")

	for range maxEdited {
		withEdit(t, s, api.InstallFile, adding(1))
	}
	folders, err := s.edited("app")
	require.NoError(t, err)
	require.Len(t, folders, maxEdited)
	require.Equal(t, fmt.Sprintf("%d-1", maxEdited+3), folders[0])
}
