//go:build linux

package network

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

func (m *month) withoutRedFlag(t *testing.T, ready func()) {
	t.Helper()
	m.crowded.Add(1)
	defer m.crowded.Done()
	ready()
	m.alone, m.cached = m.plainShop(t, false), m.plainShop(t, true)
	t.Logf("bytes alone: %+v, with caches: %+v", m.alone, m.cached)
}

// plainShop returns the costs of a shop without agents, which may have apt-cacher-ng and a registry as caches.
// Its machines go one after the other, so that a cache has each file before the second machine asks for it.
func (m *month) plainShop(t *testing.T, caches bool) (w way) {
	t.Helper()
	o := m.newOutside(t)
	own := harness.Must(o.internet.Host(netlab.Link{}))
	sendRealPackets(t, own)
	vendor := harness.NewAptSource(t, harness.Listen(t, own, own.IP+":8080"))
	vendor.Sh("ln " + m.packaged.fresh[0] + " www/pool")
	vendor.Index()
	router, registry := harness.Must(o.internet.Router(fastLink)), o.registry.Host
	flags := []string{"-o", "pkgCacheFile::Generate=false"}
	var proxy []string
	if caches {
		host := harness.Must(router.Host(netlab.Link{}))
		cache := o.AptCache(host, []string{o.origin.address, vendor.Host}, "FreshIndexMaxAge=0") // the days follow each other within seconds
		proxy = []string{"-o", "Acquire::http::Proxy=" + cache}
		registry = harness.NewImageRegistry(t, host, host.IP+":5000", "http://"+registry).Host
	}
	var debian, vendors []harness.AptRoot
	var engines []harness.ImageClient
	for range shopMachines {
		host := harness.Must(router.Host(netlab.Link{}))
		sendRealPackets(t, host)
		root := harness.NewAptRoot(t, host, vendor, "", nil)
		sources := o.origin.sourcesList(filepath.Join(m.dir, "root/etc/apt/keyrings/test.gpg"))
		require.NoError(t, os.WriteFile(filepath.Join(root.Dir, "etc/apt/sources.list"), []byte(sources), 0o600))
		debian, vendors = append(debian, root), append(vendors, harness.NewAptRoot(t, host, vendor, "", nil))
		engines = append(engines, harness.NewPlainImageClient(t, host, registry))
	}
	measure := func(get func(machine int) error) float64 {
		link := newMeter(t, router.Gateway())
		for i := range shopMachines {
			require.NoError(t, get(i))
		}
		return link.bytes()
	}
	update := func(roots []harness.AptRoot) float64 {
		return measure(func(i int) error {
			return roots[i].Apt(t.Context(), slices.Concat(proxy, flags, []string{"update"})...)
		})
	}
	download := func(roots []harness.AptRoot, packages ...string) float64 {
		return measure(func(i int) error {
			return roots[i].Apt(t.Context(), slices.Concat(proxy, []string{"download"}, packages)...)
		})
	}
	update(debian)
	update(vendors)
	for day := range int32(monthDays) {
		o.origin.day.Store(day + 1)
		w.lists += update(debian)
	}
	w.patches, w.payload = download(debian, m.updates...), download(vendors, "app")
	link := newMeter(t, router.Gateway())
	for _, engine := range engines {
		require.NoError(t, engine.Pull(t.Context(), registry+"/app:2"))
		awaitQuiet(o.Mesh, link) // the registry fills its store afterwards
	}
	w.image = link.bytes()
	o.origin.day.Store(pointDay)
	w.pointRelease = update(debian)
	return w
}
