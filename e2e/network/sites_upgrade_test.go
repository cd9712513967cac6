//go:build linux

package network

import (
	"crypto/sha256"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/e2e/compat"
	"redflag/e2e/harness"
	"redflag/internal/base/telemetry"
	"redflag/internal/testing/netlab"
)

// releasedShop returns a site "shop" whose machine shop1 runs the agent of the last release, and a package source outside of it.
func releasedShop(t *testing.T, link netlab.Link) (*siteMesh, *harness.AptSource) {
	t.Helper()
	released := harness.ReleasedBinary(t, compat.Newest)
	m := newSiteMesh(t)
	origin := harness.Must(m.internet.Host(netlab.Link{}))
	s := harness.NewAptSource(t, harness.Listen(t, origin, origin.IP+":8080"))
	m.Run("mirror", "origins", "--allow", s.Host)
	today := m.Bin
	m.Bin = released
	m.site("shop", link, 1)
	m.Bin = today
	m.AwaitLog("shop1", "settings applied")
	return m, s
}

// aptDownload returns a function with which a machine's apt downloads the upgrade of the package "app" through its agent.
func (m *siteMesh) aptDownload(s *harness.AptSource, id string) func() error {
	m.T.Helper()
	method := m.machines[id].Bin + " apt-method --socket " + m.Path(id, "mirror", "socket") + " http"
	root := harness.NewAptRoot(m.T, m.hosts[id], s, method, []string{"app"})
	require.NoError(m.T, root.Apt(m.T.Context(), "update"))
	return func() error { return root.Apt(m.T.Context(), "--download-only", "dist-upgrade") }
}

// TestUpgradedAgentContinuesItsDownload replaces an agent of the last release when more than half of a file has arrived.
func TestUpgradedAgentContinuesItsDownload(t *testing.T) {
	t.Parallel()
	const size = 12 << 20
	link := netlab.Link{Up: 2_000_000, Down: 12_000_000}
	const upgradeAt, most = 0.6, 1.3 // in copies; unfinished pieces come again, and a new beginning would cost 1.6
	stopHalfway := func(m *siteMesh, crossed func() (down, up float64)) *harness.Proc {
		m.Eventually("a part of the file is in the shop", func() bool { down, _ := crossed(); return down > upgradeAt })
		agent := m.machines["shop1"]
		agent.Stop()
		agent.Bin = m.Bin
		return agent
	}

	t.Run("payload", func(t *testing.T) {
		t.Parallel()
		m, _ := releasedShop(t, link)
		payload := m.fresh("1.0.0", size)
		crossed := m.crossing("shop", size)
		m.install("1.0.0", "all")
		agent := stopHalfway(m, crossed)
		require.NotContains(t, m.Log("shop1"), telemetry.MessagePayloadDownloaded)
		agent.Start()
		m.Eventually("the machine has the payload", func() bool { return m.has(payload, "shop1") })
		down, _ := crossed()
		t.Logf("%.3f copies down", down)
		require.Less(t, down, most)
	})

	t.Run("package", func(t *testing.T) {
		t.Parallel()
		m, s := releasedShop(t, link)
		s.Publish("2.0", map[string]int{"app": size})
		file := harness.Must(os.ReadFile(s.Pool("app", "2.0")))
		wanted := api.Content{SHA256: fmt.Sprintf("%x", sha256.Sum256(file)), Size: int64(len(file)), Origins: []string{"http://" + s.Host + "/pool/app_2.0_all.deb"}}
		get := func() error { // as the agent's plugin of a package manager does
			return local.New(m.Path("shop1", "mirror", "socket")).Get(t.Context(), wanted, m.Path("app.deb"), func(int64) {})
		}
		crossed := m.crossing("shop", size)
		first := make(chan error, 1)
		go func() { first <- get() }()
		agent := stopHalfway(m, crossed)
		require.Error(t, <-first)
		agent.Start()
		m.Eventually("the machine has the package", func() bool { return get() == nil })
		down, _ := crossed()
		t.Logf("%.3f copies down", down)
		require.Less(t, down, most)
	})
}

// TestSiteWithBothVersionsPaysOneCopy has an agent of the last release and one of today get the same files at the same time.
func TestSiteWithBothVersionsPaysOneCopy(t *testing.T) {
	t.Parallel()
	const size = 8 << 20
	m, s := releasedShop(t, netlab.Link{Up: 10_000_000, Down: 40_000_000})
	m.join("shop", "shop2", m.Run("token", "create"))
	m.awaitPolls()
	m.AwaitLog("shop2", "settings applied")

	payload := m.fresh("1.0.0", size)
	crossed := m.crossing("shop", size)
	m.install("1.0.0", "all")
	m.Eventually("both machines have the payload", func() bool { return m.has(payload, m.of("shop")...) })
	down, _ := crossed()
	t.Logf("the payload: %.3f copies down", down)
	require.LessOrEqual(t, down, mostCopies)

	packageSize := s.Publish("2.0", map[string]int{"app": size})
	require.LessOrEqual(t, m.together(packageSize, m.of("shop"), func(id string) func() error { return m.aptDownload(s, id) }), mostCopies)
}
