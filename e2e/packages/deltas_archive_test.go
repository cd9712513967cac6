//go:build linux

package packages

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/deltas/archives/archivestest"
)

// The source has dropped all installed versions. An archive has the kernel and a library, and the operator the rest.
func TestFirstPatchDayWithAnArchive(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Found()
	m.Run("settings", "set", "agent.deltas=always")
	r := harness.NewPrivateRootOf(m)
	s := harness.NewPatchSource(t, r)
	s.Origin = "Debian Backports"
	release := func(version string, names ...string) {
		for _, name := range names {
			s.Replace(name, version, map[string][]byte{"opt/" + name: harness.Edition(t, version, 300_000)})
		}
		s.Release(version, harness.Deb{Name: "system", Depends: strings.Join(names, ", ")})
	}
	installed := []string{"system-image-6.12.88+deb13-all", "libshop3", "shop", "till"}
	release("1", installed...)
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install system")
	var dropped []string
	for i, name := range installed {
		dropped = append(dropped, filepath.Join(t.TempDir(), name+".deb"))
		require.NoError(t, os.Rename(s.Pool(name, "1"), dropped[i]))
	}
	release("2.0", "system-image-6.12.90+deb13.1-all", "libshop4t64", "shop", "till")
	r.Must("apt-get -q update")
	m.Finish("rollout", "create", "--kind", "scan", "--to", "all")
	m.Eventually("the node knows the installed packages", func() bool { return strings.Contains(m.Run("packages"), "libshop3") })
	forecasts := r.Preview("2026-12").Deltas
	require.Len(t, forecasts, 1)
	require.Zero(t, forecasts[0].Deltas)

	archive := archivestest.New(t, dropped[:2]...)
	server := httptest.NewServer(archive)
	defer server.Close()
	var refusals atomic.Int32
	busy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		refusals.Add(1)
		w.Header().Set("Retry-After", "3600")
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	defer busy.Close()
	m.Run("settings", "set", "mirror.archives="+busy.URL+","+server.URL)
	m.AwaitLog("n1", "nodes may not fetch from "+server.Listener.Addr().String()) // the scan alone makes the node try
	require.Empty(t, archive.Requests())

	m.Run("mirror", "origins", "--allow", busy.Listener.Addr().String()+","+server.Listener.Addr().String())
	require.Contains(t, r.Approve("2026-12", "--dry-run"), "has deltas for 2 of 5 packages", "the preview waits for the archive")
	m.Eventually("the operator sees the busy archive", func() bool {
		out, _, _ := m.Try("health")
		return strings.Contains(out, "the archive "+busy.URL) && strings.Contains(out, "429")
	})

	folder := m.Path("n1", "old-packages")
	require.NoError(t, os.Mkdir(folder, 0o755))
	require.NoError(t, os.Rename(dropped[2], filepath.Join(folder, "shop.deb")))
	require.Contains(t, r.Approve("2026-12"), "has deltas for 3 of 5 packages")
	require.NoError(t, os.Rename(dropped[3], filepath.Join(folder, "till.deb"))) // only the machine's request finds it
	m.Finish("rollout", "create", "2026-12", "--to", "all")
	require.Equal(t, 4, strings.Count(r.Read("/var/log/agent.log"), "content rebuilt from a delta"))
	require.Len(t, archive.Requests(), 6, "two for each file, and one for each miss")
	require.EqualValues(t, 1, refusals.Load())
}
