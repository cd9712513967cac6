//go:build linux

package network

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/images"
	"redflag/api"
	"redflag/e2e/harness"
	usage "redflag/internal/net/meter"
	"redflag/internal/testing/netlab"
)

// addNodes makes a cluster of three voters, and returns the new ones.
func (m *siteMesh) addNodes() map[string]*harness.Proc {
	m.T.Helper()
	nodes := map[string]*harness.Proc{}
	for _, id := range []string{"n2", "n3"} {
		addr := strings.TrimSuffix(m.First.Runtime.Mesh, "0") + id[1:]
		nodes[id] = m.Node(id, "eu", "--mesh-listen", addr, "--join", m.First.Runtime.Mesh, "--token", m.Run("token", "create", "--kind", "node"))
	}
	m.Eventually("all nodes vote", func() bool { return m.Voters(m.First) == 3 })
	return nodes
}

// sendRealPackets keeps a host from sending packets of up to 64 kB, which virtual cables carry with one header.
func sendRealPackets(t *testing.T, host harness.Runner) {
	t.Helper()
	require.NoError(t, host.Command(t.Context(), "ip", "link", "set", "eth0", "gso_max_segs", "1").Run())
}

// namedSite adds a site whose machines have its name as their label.
func (m *siteMesh) namedSite(name string, link netlab.Link, machines int) {
	m.T.Helper()
	m.site(name, link, machines, "--label", "site="+name)
}

func (m *siteMesh) usage(site string) (d api.SiteDetail) {
	m.T.Helper()
	m.RunJSON(&d, "sites", "show", site)
	return d
}

// routed returns the bytes of the IP packets on the link of a site, in both directions.
func (m *siteMesh) routed(site string) int64 {
	m.T.Helper()
	const ethernetHeader = 14
	out, err := m.sites[site].Gateway().Command(m.T.Context(), "sh", "-c", "cd /sys/class/net/eth0/statistics && cat ?x_bytes ?x_packets").Output()
	require.NoError(m.T, err)
	var down, up, packetsDown, packetsUp int64
	_, err = fmt.Sscan(string(out), &down, &up, &packetsDown, &packetsUp)
	require.NoError(m.T, err)
	return down + up - ethernetHeader*(packetsDown+packetsUp)
}

// awaitTrueUsage waits until the bill of a site is within 5 % of its router's count.
func (m *siteMesh) awaitTrueUsage(site string) (d api.SiteDetail) {
	m.T.Helper()
	var routed int64
	defer func() {
		m.T.Logf("%s: bill %d, router %d, %+.1f %%; %+v", site, d.Bill.Total, routed, 100*(float64(d.Bill.Total)/float64(routed)-1), d.Bill.Traffic)
	}()
	m.Eventually("the bill of "+site+" is that of its router", func() bool {
		d, routed = m.usage(site), m.routed(site)
		return math.Abs(float64(d.Bill.Total)/float64(routed)-1) < 0.05
	})
	return d
}

// awaitSaved waits until a crash would lose little of a site's usage. An agent saves in steps of 64 KiB, and a busy
// disk delays that.
func (m *siteMesh) awaitSaved(site string) {
	m.T.Helper()
	m.Eventually("the machines of "+site+" have saved their usage", func() bool {
		var saved int64
		for _, id := range m.of(site) {
			counts := usage.New(nil, nil)
			require.NoError(m.T, counts.Load(m.Path(id, usage.File)))
			saved += usage.Counts(counts.Read().Bytes).Total()
		}
		return m.routed(site)-saved < 300_000
	})
}

// beginPeriodEarlier keeps a test from meeting the end of a billing period.
func (m *siteMesh) beginPeriodEarlier() {
	m.Run("settings", "set", "site.billing_day="+time.Now().UTC().AddDate(0, 0, -10).Format("2"))
}

func TestBillsAreThoseOfTheRouters(t *testing.T) {
	t.Parallel()
	m := newSiteMesh(t)
	m.beginPeriodEarlier()
	sendRealPackets(t, m.Operator)
	nodes, first := m.addNodes(), m.First
	origin := harness.Must(m.internet.Host(netlab.Link{}))
	source := harness.NewAptSource(t, harness.Listen(t, origin, origin.IP+":8080"))
	registry := harness.NewImageRegistry(t, origin, origin.IP+":5000", "")
	m.Run("mirror", "origins", "--allow", source.Host, "--allow", registry.Host)
	link := netlab.Link{Up: 5_000_000, Down: 20_000_000}
	m.namedSite("shop", link, 3)
	m.First = nodes["n2"] // where the next machines enrol
	m.namedSite("branch", link, 2)
	m.namedSite("kiosk", link, 1)
	m.First = first
	all := slices.Sorted(maps.Keys(m.machines))

	const size = 6 << 20
	payload, crossed := m.fresh("1.0.0", size), m.crossing("shop", size)
	// A crash loses the count of the last moment. At the link's full rate, a quarter of a second would be 5 % of this bill.
	require.NoError(t, m.sites["shop"].Shape(netlab.Link{Up: link.Up, Down: 2_000_000}))
	m.install("1.0.0", "all")
	m.Eventually("a part of the payload is in the shop", func() bool { down, _ := crossed(); return down > 0.4 })
	m.awaitSaved("shop")
	m.machines["shop2"].Kill()
	require.False(t, m.has(payload, "shop2"), "it was killed during the download")
	m.machines["shop2"].Start()
	require.NoError(t, m.sites["shop"].Shape(link))
	m.Eventually("all machines have the payload", func() bool { return m.has(payload, all...) })

	packages := source.Publish("2.0", map[string]int{"large": 2 << 20, "small": 300 << 10, "tiny": 20 << 10})
	m.together(packages, all, func(id string) func() error {
		root := m.aptRoot(source, id)
		require.NoError(t, root.Apt(t.Context(), "update"))
		return func() error { return root.Apt(t.Context(), "install", "large", "small", "tiny") }
	})
	const image = 2<<20 + 200<<10
	registry.Push("app:1", 2<<20, 200<<10)
	m.together(image, all, func(id string) func() error {
		client := harness.NewImageClient(t, m.hosts[id], m.Path(id), images.DefaultAddress, registry.Host)
		m.AwaitEngineAddress(m.hosts[id], images.DefaultAddress)
		return func() error { return client.Pull(t.Context(), registry.Host+"/app:1") }
	})

	nodes["n2"].Kill() // before anybody has asked it for its figures
	idle := m.routed("kiosk")
	m.Eventually("the kiosk has polled for a while", func() bool { return m.routed("kiosk")-idle > 2000 })
	for site := range m.sites {
		d := m.awaitTrueUsage(site)
		require.Equal(t, m.of(site), d.Agents)
		require.Greater(t, d.Bill.Traffic.Payloads.Down, int64(size*9/10), site)
		require.Greater(t, d.Bill.Traffic.Packages.Down, packages*9/10, site)
		require.Greater(t, d.Bill.Traffic.Images.Down, int64(image/2), site)
		require.Empty(t, d.Warnings)
	}
	require.Greater(t, m.usage("shop").Bill.Saved, int64(2*size))
	require.Zero(t, m.usage("kiosk").Bill.Saved)
}

// awaitDataCap waits until all machines of a site wait for its allowance.
func (m *siteMesh) awaitDataCap(site, rollout string) {
	m.T.Helper()
	m.Eventually("the machines wait, and say why", func() bool {
		return m.usage(site).Waiting == len(m.of(site)) && strings.Contains(m.Run("commands", "show", rollout+":"+site+"1"), "the data cap of site "+site)
	})
}

// e2e/idle has the next period, on a simulated clock.
func TestAllowanceOfASite(t *testing.T) {
	t.Parallel()
	m := newSiteMesh(t)
	m.beginPeriodEarlier()
	origin := harness.Must(m.internet.Host(netlab.Link{}))
	source := harness.NewAptSource(t, harness.Listen(t, origin, origin.IP+":8080"))
	m.Run("mirror", "origins", "--allow", source.Host)
	m.Run("settings", "set", "site.monthly_limit=30MB", "--label", "site=shop")
	m.namedSite("shop", netlab.Link{Up: 20_000_000, Down: 80_000_000}, 3)
	shop := m.of("shop")
	const size, limit = 20_000_000, int64(30_000_000)

	first := m.fresh("1.0.0", size)
	m.install("1.0.0", "agent:shop1,shop2")
	m.Eventually("two machines have paid once", func() bool { return m.has(first, "shop1", "shop2") })
	m.install("1.0.0", "all")
	m.Eventually("the third pays nothing", func() bool { return m.has(first, shop...) })

	second, before := m.fresh("2.0.0", size), m.routed("shop")
	id := m.install("2.0.0", "all")
	m.awaitDataCap("shop", id)
	m.machines["shop1"].Kill()
	m.machines["shop1"].Start()
	m.Eventually("an event says so", func() bool {
		return strings.Contains(m.Run("events"), "does not fit into the monthly data cap of site shop")
	})
	source.Publish("2.0", map[string]int{"large": 6 << 20, "small": 20 << 10})
	root := m.aptRoot(source, "shop2")
	require.NoError(t, root.Apt(t.Context(), "update"))
	require.ErrorContains(t, root.Apt(t.Context(), "install", "large"), "data cap of site shop")
	require.Empty(t, source.Requests("large", "2.0"))
	require.NoError(t, root.Apt(t.Context(), "install", "small"))
	t.Log("the router has counted", m.routed("shop"))
	require.Less(t, m.routed("shop"), limit)
	require.Less(t, m.routed("shop")-before, int64(size/20), "the second download has not begun")

	m.Run("settings", "set", "site.monthly_limit=58MB", "--label", "site=shop")
	m.Eventually("it goes on by itself", func() bool { return m.has(second, shop...) })

	m.fresh("3.0.0", size/2)
	var urgent harness.Rollout
	m.RunJSON(&urgent, "rollout", "create", "app", "--version", "3.0.0", "--to", "agent:shop1", "--urgent")
	m.Eventually("an urgent command passes, and says so", func() bool {
		return strings.Contains(m.Run("commands", "show", urgent.ID+":shop1"), "did not fit into the site's monthly data cap")
	})
	m.Eventually("an event warns", func() bool { return strings.Contains(m.Run("events"), "site shop has used 80 %") })
}

// The price is that of one copy, and these machines fetch one each.
func TestAllowanceHoldsWithoutSharing(t *testing.T) {
	t.Parallel()
	m := newSiteMesh(t)
	m.beginPeriodEarlier()
	m.Run("settings", "set", "site.monthly_limit=15MB")
	m.namedSite("cafe", netlab.Link{Up: 4_000_000, Down: 8_000_000}, 2)
	require.NoError(t, m.sites["cafe"].Isolate())
	m.fresh("1.0.0", 10_000_000)
	m.install("1.0.0", "all")
	m.Eventually("a download is stopped", func() bool { d := m.usage("cafe"); return d.Waiting > 0 && d.Bill.Total > 10_000_000 })
	t.Log("the router has counted", m.routed("cafe"))
	require.Less(t, m.routed("cafe"), int64(15_000_000))
}

func TestSiteWithANodePaysForTheNode(t *testing.T) {
	t.Parallel()
	m := newSiteMesh(t)
	m.beginPeriodEarlier()
	sendRealPackets(t, m.Operator)
	m.Run("settings", "set", "site.monthly_limit=12MB", "--label", "site=ship")
	ship := harness.Must(m.internet.Router(netlab.Link{Up: 10_000_000, Down: 40_000_000}))
	host := harness.Must(ship.Host(netlab.Link{}))
	require.NoError(t, ship.Gateway().Command(t.Context(), "nft", "flush ruleset").Run())
	require.NoError(t, m.Operator.Command(t.Context(), "ip", "route", "add", "default", "via", ship.Gateway().IP).Run())
	m.sites["ship"], m.Host = ship, host
	node := m.Node("aboard", "sea", "--mesh-listen", host.IP+":7000", "--non-voter", "--join", m.First.Runtime.Mesh, "--token", m.Run("token", "create", "--kind", "node"))
	m.Host = harness.Must(ship.Host(netlab.Link{}))
	m.machines["ship1"] = m.Start("ship1", "agent", "--id", "ship1", "--region", "sea", "--data-dir", m.Path("ship1"), "--node", node.Runtime.Mesh,
		"--token", m.Run("token", "create", "--label", "site=ship"))
	m.awaitPolls()
	m.Eventually("the node is in the site", func() bool { return slices.Contains(m.usage("ship").Nodes, "aboard") })

	const size = 6_000_000
	first := m.fresh("1.0.0", size)
	m.fresh("2.0.0", size)
	m.install("1.0.0", "all")
	m.Eventually("the machine has the payload", func() bool { return m.has(first, "ship1") })
	m.awaitDataCap("ship", m.install("2.0.0", "all"))
	traffic := m.awaitTrueUsage("ship").Bill.Traffic
	require.InEpsilon(t, size, traffic.Payloads.Down, 0.2, "the node has not fetched the second version")
	require.Positive(t, traffic.Cluster.Up)

	node.Kill()
	m.Eventually("the machine polls ashore", func() bool { return m.usage("ship").Bill.Traffic.Polls.Up > 0 })
	require.GreaterOrEqual(t, m.usage("ship").Bill.Traffic.Payloads.Down, traffic.Payloads.Down)
}
