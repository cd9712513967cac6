//go:build linux

package e2e

import (
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/agent/images"
	"redflag/netlab"
)

// contentSite returns a site "shop" of four machines, a host outside, and the sizes of what the
// machines fetch from there. Most files are small. REDFLAG_SITES=full makes it 60 files of 50 KiB
// and 10 of 5 MiB, over a thin link.
func contentSite(t *testing.T) (m *siteMesh, origin *netlab.Host, sizes map[string]int) {
	t.Helper()
	small, large, link := 24, 2, netlab.Link{Up: 10_000_000, Down: 40_000_000}
	if os.Getenv("REDFLAG_SITES") == "full" {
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
	m.t.Helper()
	var runs []func() error
	for _, id := range machines {
		runs = append(runs, prepare(id))
	}
	crossed := m.crossing("shop", size)
	var g errgroup.Group
	for _, run := range runs {
		g.Go(run)
	}
	require.NoError(m.t, g.Wait())
	down, up := crossed()
	m.t.Logf("%v: %.3f copies down, %.3f up", machines, down, up)
	return down
}

// TestPackagesOfASite has four machines upgrade at the same time, and a fifth later. That one sends
// no broadcasts, as if it were in another VLAN.
func TestPackagesOfASite(t *testing.T) {
	t.Parallel()
	m, origin, sizes := contentSite(t)
	var ln net.Listener
	require.NoError(t, origin.Do(func() (err error) {
		ln, err = net.Listen("tcp", origin.IP+":8080")
		return err
	}))
	s := newAptSource(t, ln)
	m.run("mirror", "origins", "--allow", s.host)
	size := s.publish("2.0", sizes)
	upgrade := func(id string) func() error {
		method := m.bin + " apt-method --socket " + m.path(id, "mirror", "socket") + " http"
		root := newAptRoot(t, m.hosts[id], s, method, slices.Sorted(maps.Keys(sizes)))
		require.NoError(t, root.apt(t.Context(), "update"))
		return func() error { return root.apt(t.Context(), "--download-only", "dist-upgrade") }
	}
	require.LessOrEqual(t, m.together(size, m.of("shop"), upgrade), mostCopies)

	m.join("shop", "shop5", m.run("token", "create"))
	require.NoError(t, m.hosts["shop5"].Command(t.Context(), "nft",
		"add table ip t; add chain ip t out { type filter hook output priority 0; }; add rule ip t out udp dport 7422 drop").Run())
	m.awaitPolls()
	require.LessOrEqual(t, m.together(size, []string{"shop5"}, upgrade), lateCopies)
}

// TestImageOfASite has four machines pull an image at the same time.
func TestImageOfASite(t *testing.T) {
	t.Parallel()
	m, origin, sizes := contentSite(t)
	registry := newImageRegistry(t, origin, origin.IP+":5000", "")
	m.run("mirror", "origins", "--allow", registry.host)
	layers, size := []int{900 << 10, 500 << 10, 50 << 10}, 0
	for _, n := range sizes {
		if n > 1<<20 {
			layers = append(layers, n)
		}
	}
	for _, n := range layers {
		size += n
	}
	registry.push("app:1", layers...)
	copies := m.together(int64(size), m.of("shop"), func(id string) func() error {
		client := newImageClient(t, m.hosts[id], m.path(id), images.DefaultAddress, registry.host)
		m.awaitEngineAddress(m.hosts[id], images.DefaultAddress)
		return func() error { return client.pull(t.Context(), registry.host+"/app:1") }
	})
	require.LessOrEqual(t, copies, mostCopies)
}
