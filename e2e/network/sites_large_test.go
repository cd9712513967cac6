//go:build linux

package network

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/images"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

// largeFile is three times the cache of the machines of shopWithSmallCaches.
const largeFile = 6 << 20

// shopWithSmallCaches returns a site "shop" of three machines, and a host outside.
func shopWithSmallCaches(t *testing.T) (*siteMesh, *netlab.Host) {
	t.Helper()
	m := newSiteMesh(t)
	m.beginPeriodEarlier()
	m.Run("settings", "set", "agent.mirror_quota=2MiB")
	m.namedSite("shop", netlab.Link{Up: 10_000_000, Down: 40_000_000}, 3)
	for _, id := range m.of("shop") {
		m.AwaitLog(id, "settings applied")
	}
	origin := harness.Must(m.internet.Host(netlab.Link{}))
	sendRealPackets(t, m.Operator)
	sendRealPackets(t, origin)
	return m, origin
}

func TestLayerLargerThanTheCacheCrossesOnce(t *testing.T) {
	t.Parallel()
	const most = 1.15
	m, origin := shopWithSmallCaches(t)
	registry := harness.NewImageRegistry(t, origin, origin.IP+":5000", "")
	m.Run("mirror", "origins", "--allow", registry.Host)
	engines := map[string]harness.Podman{}
	for _, id := range m.of("shop") {
		client := harness.NewImageClient(t, m.hosts[id], m.Path(id), images.DefaultAddress, registry.Host)
		engines[id] = harness.NewPodman(t, m.hosts[id], client.Conf)
	}
	pushed := 0
	push := func(layers ...int) (pull func(id string) func() error) {
		pushed++
		image := fmt.Sprint("app", pushed, ":1")
		registry.Push(image, layers...)
		return func(id string) func() error {
			m.AwaitEngineAddress(m.hosts[id], images.DefaultAddress)
			return func() error { return engines[id].Pull(t.Context(), registry.Host+"/"+image) }
		}
	}
	for _, quota := range []string{"node.mirror_quota=20GiB", "node.mirror_quota=4MiB"} {
		m.Run("settings", "set", quota)
		require.LessOrEqual(t, m.together(largeFile, m.of("shop"), push(largeFile)), most, "together, with %s", quota)
		pull, copies := push(largeFile), 0.0
		for _, id := range m.of("shop") {
			copies += m.together(largeFile, []string{id}, pull)
		}
		require.LessOrEqual(t, copies, most, "one after the other, with %s", quota)
	}
	m.Run("settings", "set", "node.mirror_quota=20GiB")
	pull, copies := push(slices.Repeat([]int{largeFile / 24}, 24)...), 0.0
	for _, id := range m.of("shop") {
		copies += m.together(largeFile, []string{id}, pull)
	}
	require.LessOrEqual(t, copies, most, "layers that exceed the cache only together")
	m.Eventually("the layers count as data usage", func() bool { return m.usage("shop").Bill.Traffic.Images.Down >= int64(pushed)*largeFile })
}

func TestPackageLargerThanTheCacheObeysTheDataCap(t *testing.T) {
	t.Parallel()
	m, origin := shopWithSmallCaches(t)
	source := harness.NewAptSource(t, harness.Listen(t, origin, origin.IP+":8080"))
	m.Run("mirror", "origins", "--allow", source.Host)
	m.Run("settings", "set", "site.monthly_limit=12MB", "--label", "site=shop")
	source.Publish("2.0", map[string]int{"large": largeFile, "small": largeFile})
	crossed := m.crossing("shop", largeFile)
	for _, id := range m.of("shop") {
		root := m.aptRoot(source, id)
		require.NoError(t, root.Apt(t.Context(), "update"))
		require.NoError(t, root.Apt(t.Context(), "install", "large"))
		m.Eventually("the site has paid", func() bool { return m.usage("shop").Bill.Total > largeFile })
		require.ErrorContains(t, root.Apt(t.Context(), "install", "small"), "data cap of site shop")
	}
	down, _ := crossed()
	t.Logf("%.3f copies down", down)
	require.LessOrEqual(t, down, mostCopies)
}
