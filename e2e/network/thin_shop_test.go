//go:build linux

package network

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

const shopMachines = 4

var (
	thinLink = netlab.Link{Up: 1_000_000, Down: 1_000_000}
	fastLink = netlab.Link{Up: 100_000_000, Down: 100_000_000}
)

// shop is the site "shop" in an internet of its own, with a package source and a registry outside.
type shop struct {
	*meteredMesh
	updates
	source   *harness.AptSource
	registry *harness.ImageRegistry
	// apts and engines have an entry for each machine.
	apts    []harness.AptRoot
	engines []harness.ImageClient
}

// newShop returns a shop without machines, whose sources offer both versions of some updates.
func newShop(t *testing.T, all updates, offered ...*update) *shop {
	t.Helper()
	s := &shop{meteredMesh: &meteredMesh{siteMesh: newEmptySiteMesh(t), network: "lan"}, updates: all}
	origin := harness.Must(s.internet.Host(netlab.Link{}))
	sendRealPackets(t, origin)
	s.source = harness.NewAptSource(t, harness.Listen(t, origin, origin.IP+":8080"))
	s.registry = harness.NewImageRegistry(t, origin, origin.IP+":5000", "")
	for _, u := range offered {
		if u == s.layers {
			u.push(s.registry)
			continue
		}
		u.addTo(s.source)
	}
	s.source.Index()
	return s
}

func (s *shop) router() *netlab.Switch { return s.sites["shop"] }

// addMachine adds the programs of a machine, and fetches its package lists.
func (s *shop) addMachine(host *netlab.Host, apt harness.AptRoot, engine harness.ImageClient) {
	s.T.Helper()
	sendRealPackets(s.T, host)
	require.NoError(s.T, apt.Apt(s.T.Context(), "update"))
	s.apts, s.engines = append(s.apts, apt), append(s.engines, engine)
}

// fetcher returns a function with which a machine gets the new packages or layers. apt and skopeo verify each file.
func (s *shop) fetcher(u *update) func(machine int) error {
	s.T.Helper()
	if u == s.layers {
		return func(i int) error { return s.engines[i].Pull(s.T.Context(), s.registry.Host+"/app:2") }
	}
	names := shell(s.T, "/", `for deb; do dpkg-deb --show --showformat='${Package}=${Version} ' $deb; done`, u.fresh...)
	args := append([]string{"download"}, strings.Fields(names)...)
	return func(i int) error { return s.apts[i].Apt(s.T.Context(), args...) }
}

// cost is what an update has cost a shop.
type cost struct{ bytes, seconds float64 }

// measure counts at the router while get runs, and until its traffic has ended.
func (s *shop) measure(u *update, get func(link *meter)) cost {
	s.T.Helper()
	link := newMeter(s.T, s.router().Gateway())
	get(link)
	took := time.Since(link.began)
	awaitQuiet(s.Mesh, link)
	c := cost{link.bytes(), took.Seconds()}
	s.T.Logf("%s of %.1f MB: %.2f MB in %.0f s", u.name, float64(u.size())/1e6, c.bytes/1e6, c.seconds)
	return c
}

// awaitQuiet waits for a second in which the link carries no download.
func awaitQuiet(m *harness.Mesh, link *meter) {
	m.T.Helper()
	m.Eventually("the link is quiet", func() bool {
		before := link.bytes()
		time.Sleep(time.Second)
		return link.bytes()-before < 20_000
	})
}
