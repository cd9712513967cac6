package packages

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/packages/apt/apttest"
	"redflag/api"
)

// TestRenamedSourceFailsUntilTheMachineAcceptsIt refreshes and scans with the real apt.
func TestRenamedSourceFailsUntilTheMachineAcceptsIt(t *testing.T) {
	t.Parallel()
	var version atomic.Int32
	version.Store(1)
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v := version.Load()
		list := fmt.Sprintf("Package: web\nVersion: %d\nArchitecture: all\nFilename: web.deb\nSize: 1\nSHA256: %064d\n\n", v, v)
		switch path.Clean(r.URL.Path) {
		case "/Release":
			fmt.Fprintf(w, "Origin: Name%d\nDate: Wed, 01 Jan 2025 00:00:0%d UTC\nSHA256:\n %x %d Packages\n", min(v, 2), v, sha256.Sum256([]byte(list)), len(list))
		case "/Packages":
			fmt.Fprint(w, list)
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(source.Close)
	box := apttest.NewMachine(t, []string{apttest.Source(t, "Origin: Other", "tool 1"), source.URL}, "web:all 1")
	m := Of(box.System)
	m.KeepListsIn(m.Path("own"))
	origins, err := api.ParseOrigins(source.URL)
	require.NoError(t, err)
	how := Refresh{Binary: m.Path("redflag"), Origins: origins, Eager: true}
	require.NoError(t, m.Refresh(t.Context(), how))

	time.Sleep(clockStep) // the other source must be confirmed by the refresh that fails
	version.Store(2)
	require.Error(t, m.Refresh(t.Context(), how))
	inv := m.Scan(t.Context())
	require.Contains(t, inv.Caveat().Reason, "changed its 'Origin'")
	require.Contains(t, inv.SourceStatus[0].Error, source.URL)
	require.Empty(t, inv.SourceStatus[1].Error)

	out, err := exec.Command("apt-get", append([]string{"update", "--allow-releaseinfo-change"}, m.Apt...)...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	version.Store(3)
	require.NoError(t, m.Refresh(t.Context(), how))
	inv = m.Scan(t.Context())
	require.Empty(t, inv.SourceStatus[0].Error)
	require.Equal(t, "3", inv.Updates[0].Candidate)
}

func TestScanShowsWhatTheMachinesTimerHasMissed(t *testing.T) {
	t.Parallel()
	source := apttest.Source(t, "Origin: Test", "tool 1")
	box := apttest.NewMachine(t, []string{source}, "tool 1")
	box.Update()
	reported := func() string { return Of(box.System).Scan(t.Context()).SourceStatus[0].Error }
	dir := box.Path("var/lib/apt/lists")
	nextDay := time.Now().Add(24 * time.Hour)
	require.NoError(t, os.Chtimes(dir+"/partial", nextDay, nextDay))
	require.Empty(t, reported(), "an index called Release shows no confirmation")

	indexes, err := filepath.Glob(dir + "/*_Release")
	require.NoError(t, err)
	require.Len(t, indexes, 1)
	require.NoError(t, os.Rename(indexes[0], strings.TrimSuffix(indexes[0], "Release")+"InRelease"))
	require.Contains(t, reported(), "has missed it")

	before := time.Now().Add(-10 * time.Minute)
	require.NoError(t, os.Chtimes(dir+"/partial", before, before))
	require.Empty(t, reported())
}
