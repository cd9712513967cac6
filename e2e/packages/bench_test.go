//go:build linux

package packages

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

// TestPackagesBehindOneLink measures how long the machines of one site need for the same
// packages: each by itself, by a caching proxy, and through the mesh.
func TestPackagesBehindOneLink(t *testing.T) {
	if !row.Recording() {
		t.Skip("make bench measures it")
	}
	const machines = 8
	m := harness.NewWideMeshOf(t, []string{"eu"}, machines, nil)
	origin, err := m.WAN.Host(netlab.Link{})
	require.NoError(t, err)
	ln := harness.Listen(t, origin, origin.IP+":8080")
	s, sizes := harness.NewAptSource(t, ln), map[string]int{}
	// As in an upgrade of Debian: most bytes are in a few large packages.
	for i := range 5 {
		sizes[fmt.Sprintf("large%d", i)] = (1 + i) << 20
	}
	for i := range 20 {
		sizes[fmt.Sprintf("small%d", i)] = (10 + 10*i) << 10
	}
	m.Run("mirror", "origins", "--allow", s.Host)
	m.Run("settings", "set", "poll.idle=2s")
	size, names := s.Publish("2.0", sizes), slices.Sorted(maps.Keys(sizes))

	measure := func(name string, options func(id string) (method string, args []string)) (seconds float64) {
		t.Helper()
		var g errgroup.Group
		roots := map[string]harness.AptRoot{}
		args := map[string][]string{}
		for _, id := range m.Agents["eu"] {
			var method string
			method, args[id] = options(id)
			roots[id] = harness.NewAptRoot(t, m.Hosts[id], s, method, names)
		}
		before, began := m.Traffic(), time.Now()
		for id, root := range roots {
			g.Go(func() error {
				if err := root.Apt(t.Context(), append(args[id], "update")...); err != nil {
					return err
				}
				return root.Apt(t.Context(), append(args[id], "--download-only", "dist-upgrade")...)
			})
		}
		require.NoError(t, g.Wait())
		took := time.Since(began).Seconds()
		copies := float64(m.Traffic().In["eu"]-before.In["eu"]) / (float64(size) * harness.Framing)
		harness.LeaveRow(t, name+": time", took, "s", "")
		harness.LeaveRow(t, name+": copies over the WAN", copies, "", "")
		return took
	}
	mesh := measure("through the mesh", func(id string) (string, []string) {
		return m.Bin + " apt-method --socket " + m.Path(id, "mirror", "socket") + " http", nil
	})
	proxy := m.AptCache(harness.Must(m.Cables["eu"].Host(netlab.Link{Up: 200_000_000, Down: 200_000_000})), []string{s.Host})
	cache := measure("by apt-cacher-ng", func(string) (string, []string) { return "", []string{"-o", "Acquire::http::Proxy=" + proxy} })
	measure("each machine by itself", func(string) (string, []string) { return "", nil })
	harness.LeaveRow(t, "time through the mesh against apt-cacher-ng", mesh/cache, "times", "≤ 1")
}
