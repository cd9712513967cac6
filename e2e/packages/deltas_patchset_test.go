//go:build linux

package packages

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestPatchSetAsDeltas approves an update of a package that the machine got without the mesh, and a new kernel.
func TestPatchSetAsDeltas(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Found()
	m.Run("settings", "set", "agent.deltas=always")
	r := harness.NewPrivateRootOf(m)
	s := harness.NewPatchSource(t, r)
	release := func(version, kernel string) {
		s.Replace("shop", version, map[string][]byte{"usr/bin/shop": harness.Edition(t, version, 300_000)})
		s.Replace(kernel, version, map[string][]byte{"opt/" + kernel: harness.Edition(t, version, 400_000)})
		s.Release(version, harness.Deb{Name: "system", Depends: kernel})
	}
	release("1", "system-image-6.1.0-9-all")
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install shop system")
	old := harness.Must(os.ReadFile(s.Pool("shop", "1")))
	release("2.0", "system-image-6.1.0-10-all")
	require.NoError(t, os.WriteFile(s.Pool("shop", "1"), old, 0o644)) // as the main archive has it beside the security archive
	s.Index()
	r.Must("apt-get -q update")
	m.Finish("rollout", "create", "--kind", "scan", "--to", "all")
	m.Eventually("the node knows the installed packages", func() bool { return strings.Contains(m.Run("packages"), "shop") })

	require.Regexp(t, `a site in region eu fetches about [0-9.]+ ?KiB of 2[0-9.]+ ?KiB with deltas, for 2 of 3 packages`, r.Approve("2026-12"))
	require.Equal(t, 2, strings.Count(m.Log("n1"), `"delta made"`))
	done := m.Finish("rollout", "create", "2026-12", "--to", "all")
	require.Equal(t, "2.0 install ok installed", r.Dpkg("shop"))
	require.Equal(t, 2, strings.Count(r.Read("/var/log/agent.log"), "content rebuilt from a delta"))
	require.Equal(t, 2, strings.Count(m.Log("n1"), `"delta made"`), "the deltas that were made ahead are those that the machine needs")
	require.Contains(t, m.Run("rollout", "show", done.ID), "deltas and compression saved 2")
}
