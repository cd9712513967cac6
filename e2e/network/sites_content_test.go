//go:build linux

package network

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/agent/fetch/images"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/tier"
)

// contentSite returns a site "shop" of four machines, a host outside, and the sizes of what the
// machines fetch from there. Most files are small. The long form has 60 files of 50 KiB
// and 10 of 5 MiB, over a thin link.
func contentSite(t *testing.T) (m *siteMesh, origin *netlab.Host, sizes map[string]int) {
	t.Helper()
	small, large, link := 24, 2, netlab.Link{Up: 10_000_000, Down: 40_000_000}
	if tier.Long() {
		small, large, link = 60, 10, netlab.Link{Up: 2_000_000, Down: 8_000_000}
	}
	sizes = map[string]int{}
	for i := range small {
		sizes[fmt.Sprint("file", i)] = 50 << 10
	}
	for i := range large {
		sizes[fmt.Sprint("large", i)] = 5 << 20
	}
	m = newSiteMesh(t)
	origin, err := m.internet.Host(netlab.Link{})
	require.NoError(t, err)
	m.site("shop", link, 4)
	return m, origin, sizes
}

// together runs a function for each machine at the same time, and returns how many copies of size
// bytes came down the link of the shop.
func (m *siteMesh) together(size int64, machines []string, prepare func(id string) func() error) float64 {
	m.T.Helper()
	var runs []func() error
	for _, id := range machines {
		runs = append(runs, prepare(id))
	}
	crossed := m.crossing("shop", size)
	var g errgroup.Group
	for _, run := range runs {
		g.Go(run)
	}
	require.NoError(m.T, g.Wait())
	down, up := crossed()
	m.T.Logf("%v: %.3f copies down, %.3f up", machines, down, up)
	return down
}

// TestPackagesOfASite has four machines upgrade at the same time, and a fifth later. The fifth sends
// no broadcasts, as if it were in another VLAN.
func TestPackagesOfASite(t *testing.T) {
	t.Parallel()
	m, origin, sizes := contentSite(t)
	ln := harness.Listen(t, origin, origin.IP+":8080")
	s := harness.NewAptSource(t, ln)
	m.Run("mirror", "origins", "--allow", s.Host)
	size := s.Publish("2.0", sizes)
	upgrade := func(id string) func() error {
		method := m.Bin + " apt-method --socket " + m.Path(id, "mirror", "socket") + " http"
		root := harness.NewAptRoot(t, m.hosts[id], s, method, slices.Sorted(maps.Keys(sizes)))
		require.NoError(t, root.Apt(t.Context(), "update"))
		return func() error { return root.Apt(t.Context(), "--download-only", "dist-upgrade") }
	}
	require.LessOrEqual(t, m.together(size, m.of("shop"), upgrade), mostCopies)

	m.join("shop", "shop5", m.Run("token", "create"))
	require.NoError(t, m.hosts["shop5"].Command(t.Context(), "nft",
		"add table ip t; add chain ip t out { type filter hook output priority 0; }; add rule ip t out udp dport 7422 drop").Run())
	m.awaitPolls()
	require.LessOrEqual(t, m.together(size, []string{"shop5"}, upgrade), lateCopies)
}

// TestImageOfASite has four machines pull an image at the same time.
func TestImageOfASite(t *testing.T) {
	t.Parallel()
	m, origin, sizes := contentSite(t)
	registry := harness.NewImageRegistry(t, origin, origin.IP+":5000", "")
	m.Run("mirror", "origins", "--allow", registry.Host)
	layers, size := []int{900 << 10, 500 << 10, 50 << 10}, 0
	for _, n := range sizes {
		if n > 1<<20 {
			layers = append(layers, n)
		}
	}
	for _, n := range layers {
		size += n
	}
	registry.Push("app:1", layers...)
	copies := m.together(int64(size), m.of("shop"), func(id string) func() error {
		client := harness.NewImageClient(t, m.hosts[id], m.Path(id), images.DefaultAddress, registry.Host)
		m.AwaitEngineAddress(m.hosts[id], images.DefaultAddress)
		return func() error { return client.Pull(t.Context(), registry.Host+"/app:1") }
	})
	require.LessOrEqual(t, copies, mostCopies)
}
