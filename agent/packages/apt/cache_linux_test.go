package apt_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/apt"
	"redflag/agent/packages/apt/apttest"
)

func TestCacheOfOwnListsStaysOffTheDisk(t *testing.T) {
	t.Parallel()
	list := &fstest.MapFile{Data: []byte("Package: tool\nVersion: 1\nArchitecture: all\nFilename: tool.deb\nSize: 1\n\n")}
	source := httptest.NewServer(http.FileServerFS(fstest.MapFS{"Packages": list}))
	t.Cleanup(source.Close)
	m := apttest.NewMachine(t, []string{source.URL})
	m.ListsDir = m.Path("own")
	stale := m.Path("dev/shm/redflag-apt-1")
	require.NoError(t, os.MkdirAll(stale, 0o700))
	require.NoError(t, os.Chtimes(stale, time.Time{}, time.Now().Add(-24*time.Hour)))
	require.NoError(t, os.MkdirAll(m.ListsDir, 0o755))
	require.NoError(t, os.WriteFile(m.Path("own/lists.bin"), nil, 0o644)) // as an agent of 1.0.0 has left it
	manager := apt.New(m.System)
	cachesAfterScan := func() []string {
		require.NoError(t, manager.Refresh(t.Context(), m.Path("redflag"), ""))
		_, err := manager.Updates(t.Context())
		require.NoError(t, err)
		require.NoFileExists(t, m.Path("own/lists.bin"))
		found, _ := filepath.Glob(m.Path("dev/shm/*/lists.bin"))
		return found
	}

	release := manager.HoldCache()
	manager.HoldCache()() // another user comes and goes
	caches := cachesAfterScan()
	require.Len(t, caches, 1)
	require.NoError(t, os.Chtimes(filepath.Dir(caches[0]), time.Time{}, time.Now().Add(-24*time.Hour)))
	apt.New(m.System).HoldCache()()
	require.FileExists(t, caches[0], "another agent leaves it alone, even after a jump of the clock")
	release()
	left, err := os.ReadDir(m.Path("dev/shm"))
	require.NoError(t, err)
	require.Empty(t, left)

	require.NoError(t, os.MkdirAll(m.Path("proc"), 0o755))
	require.NoError(t, os.WriteFile(m.Path("proc/meminfo"), []byte("MemAvailable: 90000 kB\n"), 0o644))
	defer manager.HoldCache()()
	require.Empty(t, cachesAfterScan(), "a small machine does without")
}
