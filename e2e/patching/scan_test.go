//go:build linux

package patching

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// TestScanIsSeen has a machine scanned, and looks at what operators see of it.
func TestScanIsSeen(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Found()
	r := harness.NewPrivateRootOf(m, "--metered", "yes", "--window", "daily 00:00-24:00 UTC")
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", harness.Deb{Name: "tool"})
	s.Use(r)
	r.Must("apt-get -q update")
	r.Scan()
	var a harness.AgentView
	m.RunJSON(&a, "agents", "show", r.Agent)
	require.NotEmpty(t, a.Inventory.OS.ID)
	text := m.Run("agents", "show", r.Agent)
	require.Contains(t, text, "own window     open")
	require.Contains(t, text, "link           metered")
	var counts []struct {
		Region string         `json:"region"`
		Counts map[string]int `json:"counts"`
	}
	m.RunJSON(&counts, "agents", "readiness")
	require.Equal(t, 1, counts[0].Counts["reporting"])
	require.Equal(t, 1, counts[0].Counts["metered"])
	var list api.PatchList
	m.RunJSON(&list, "patches")
	require.Equal(t, 1, list.Scanned)
}
