//go:build linux

package network

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/netlab"
)

const (
	// billSettling lets the traffic of the setup end before the count begins.
	billSettling = 200 * time.Second
	// billCounting holds about 13 polls of an idle machine.
	billCounting = 780 * time.Second
	billMonth    = 30 * 24 * time.Hour
)

// TestIdleBill measures what machines and nodes that have nothing to do send and receive in a month.
func TestIdleBill(t *testing.T) {
	if os.Getenv(row.Env) == "" {
		t.Skip("make bench measures it")
	}
	lan, wan := newBilledMesh(t, "lan"), newBilledMesh(t, "wan")
	ship := wan.node("n4", "sea", "--non-voter")
	wan.shop("wan", 0) // what nodes tell each other about a machine is part of their bill

	idle, one, five := lan.shop("idle", 0), lan.shop("one", 1), lan.shop("five", 5)
	nat := lan.shop("nat", 0)
	require.NoError(t, nat.Do(func() error {
		return os.WriteFile("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established", []byte("30"), 0)
	}))
	waiting := lan.shop("waiting", 0)
	var later harness.Rollout
	window := time.Now().AddDate(0, 0, 3).Format("Mon") + " 02:00-03:00"
	lan.RunJSON(&later, "rollout", "create", "one-1", "--version", "1", "--to", "agent:waiting1", "--window", window)

	lan.rest()
	wan.rest()
	bill := []struct {
		name  string
		limit float64        // MB a month
		links []*netlab.Host // the one with the most traffic counts
	}{
		{"an idle machine", 20, []*netlab.Host{idle}},
		{"with one payload", 20, []*netlab.Host{one}},
		{"with five payloads", 20, []*netlab.Host{five}},
		{"behind a NAT that forgets after 30 s", 30, []*netlab.Host{nat}},
		{"while a command waits for its window", 20, []*netlab.Host{waiting}},
		{"a follower, --network lan", 5000, lan.followers()},
		{"a follower, --network wan", 2500, wan.followers()},
		{"a node without a vote", 250, []*netlab.Host{ship}},
	}

	time.Sleep(billSettling)
	meters := map[*netlab.Host]func() float64{}
	for _, line := range bill {
		for _, link := range line.links {
			meters[link] = meter(t, link)
		}
	}
	time.Sleep(billCounting)
	for _, line := range bill {
		var most float64
		for _, link := range line.links {
			most = max(most, meters[link]())
		}
		t.Logf("%s: %.1f MB a month", line.name, most)
		harness.LeaveRow(t, line.name, most, "MB", fmt.Sprintf("≤ %.0f", line.limit))
		assert.Positive(t, most, line.name)
		assert.LessOrEqual(t, most, line.limit, line.name)
	}
	lan.requireUndisturbed()
	wan.requireUndisturbed()
	require.Equal(t, "pending", lan.CommandOf(later, "waiting1").State, "the command still waits for its window")
}

// billedMesh is a cluster whose nodes each have a region and a link of their own. The machines of its
// shops poll the first node.
type billedMesh struct {
	*siteMesh
	network string                  // the value of --network
	links   map[string]*netlab.Host // of the nodes, by ID
	leader  string                  // when the cluster came to rest
}

// newBilledMesh starts three voters. It does not call FoundBy, which shortens many intervals.
func newBilledMesh(t *testing.T, network string) *billedMesh {
	t.Helper()
	m := &billedMesh{siteMesh: newEmptySiteMesh(t), network: network, links: map[string]*netlab.Host{}}
	m.Operator = m.node("n1", "eu")
	m.Retry("the first node founds a cluster", "keys", "init")
	// A daily scan within the count would be billed as one every few minutes.
	m.Run("settings", "set", "poll.idle=2s", "agent.scan_interval=0s")
	m.node("n2", "us")
	m.node("n3", "ap")
	m.Eventually("three nodes vote", func() bool { return m.Voters(m.First) == 3 })
	return m
}

// node starts a node on a new host, which it returns. Each node after the first joins the cluster.
func (m *billedMesh) node(id, region string, flags ...string) *netlab.Host {
	m.T.Helper()
	host, err := m.internet.Host(netlab.Link{})
	require.NoError(m.T, err)
	m.Host, m.links[id] = host, host
	flags = append(flags, "--mesh-listen", host.IP+":7000", "--network", m.network)
	if m.First == nil {
		m.First = m.Node(id, region, flags...)
	} else {
		m.Node(id, region, append(flags, "--join", m.First.Runtime.Mesh, "--token", m.Run("token", "create", "--kind", "node"))...)
	}
	return host
}

// shop adds a site with one machine, installs payloads on it, and returns its router. The payloads are
// named after the site: name-1, name-2 and so on.
func (m *billedMesh) shop(name string, payloads int) *netlab.Host {
	m.T.Helper()
	m.site(name, netlab.Link{}, 1)
	for i := 1; i <= payloads; i++ {
		payload, file := fmt.Sprintf("%s-%d", name, i), m.Path("payload.bin")
		require.NoError(m.T, os.WriteFile(file, harness.Random(uint64(i), 300_000), 0o600))
		m.Run("publish", file, "--name", payload, "--version", "1")
		r := m.Finish("rollout", "create", payload, "--version", "1", "--to", "agent:"+name+"1")
		require.Equal(m.T, "succeeded", m.CommandOf(r, name+"1").State)
	}
	return m.sites[name].Gateway()
}

// rest ends the setup: agents return to the default interval.
func (m *billedMesh) rest() {
	m.T.Helper()
	m.Eventually("all nodes are alive", m.allAlive)
	m.Run("settings", "unset", "poll.idle")
	m.leader, _ = m.Leader(m.First)
}

func (m *billedMesh) allAlive() bool {
	alive := 0
	for _, n := range m.Nodes(m.First) {
		if n.Alive {
			alive++
		}
	}
	return alive == len(m.links)
}

// followers returns the hosts of the voters that do not lead.
func (m *billedMesh) followers() (hosts []*netlab.Host) {
	for _, n := range m.Nodes(m.First) {
		if n.Voter && n.ID != m.leader {
			hosts = append(hosts, m.links[n.ID])
		}
	}
	return hosts
}

// requireUndisturbed fails the test if the figures are not those of a healthy, idle mesh: a process
// that has exited costs nothing, and a follower that has become the leader costs more.
func (m *billedMesh) requireUndisturbed() {
	m.T.Helper()
	leader, _ := m.Leader(m.First)
	require.Equal(m.T, m.leader, leader, "the leader of the %s cluster has changed", m.network)
	require.True(m.T, m.allAlive(), "a node of the %s cluster is not alive", m.network)
	for id, p := range m.machines {
		select {
		case <-p.Done:
			m.T.Fatalf("agent %s has exited", id)
		default:
		}
	}
}

var counted = regexp.MustCompile(`packets \d+ bytes (\d+)`)

// meter counts the IPv4 bytes on the link of a host from now on, in both directions. The returned
// function reports them in MB a month. The counters of the interface would add Ethernet headers, ARP
// and the broadcasts of the test network, which no provider bills.
func meter(t *testing.T, on *netlab.Host) func() float64 {
	t.Helper()
	nft := func(commands ...string) string {
		out, err := on.Command(t.Context(), "nft", strings.Join(commands, "; ")).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	nft("add table ip bill", "add counter ip bill both",
		"add chain ip bill down { type filter hook prerouting priority 0; }", `add rule ip bill down iifname "eth0" counter name both`,
		"add chain ip bill up { type filter hook postrouting priority 0; }", `add rule ip bill up oifname "eth0" counter name both`)
	began := time.Now()
	return func() float64 {
		t.Helper()
		out := nft("list counter ip bill both")
		found := counted.FindStringSubmatch(out)
		require.NotNil(t, found, out)
		bytes, err := strconv.ParseFloat(found[1], 64)
		require.NoError(t, err)
		return bytes / 1e6 * billMonth.Seconds() / time.Since(began).Seconds()
	}
}
