//go:build linux

package network

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

const (
	// usageSettling lets the traffic of the setup end before the count begins.
	usageSettling = 200 * time.Second
	// usageCounting holds about 13 polls of an idle machine.
	usageCounting = 780 * time.Second
	// followerCounting holds hundreds of heartbeats.
	followerCounting = 120 * time.Second
)

// TestIdleBill measures what machines and nodes that have nothing to do send and receive in a month.
func TestIdleBill(t *testing.T) {
	if !row.Recording() {
		t.Skip("make bench measures it")
	}
	t.Parallel() // beside TestDeltasOnAThinLink
	lan, wan := newMeteredMesh(t, "lan"), newMeteredMesh(t, "wan")
	ship := wan.node("n4", "sea", "--non-voter")
	wan.shop("wan", 0) // what nodes tell each other about a machine is part of their bill

	idle, one, five := lan.shop("idle", 0), lan.shop("one", 1), lan.shop("five", 5)
	nat := lan.shop("nat", 0)
	require.NoError(t, lan.sites["nat"].ForgetAfter(30*time.Second))
	waiting := lan.shop("waiting", 0)
	var later harness.Rollout
	window := time.Now().AddDate(0, 0, 3).Format("Mon") + " 02:00-03:00"
	lan.RunJSON(&later, "rollout", "create", "one-1", "--version", "1", "--to", "agent:waiting1", "--window", window)

	lan.rest()
	wan.rest()
	time.Sleep(usageSettling)
	usage := []struct {
		name, goal string
		link       *meter
	}{
		{"an idle machine", "≤ 20", newMeter(t, idle)},
		{"with one payload", "≤ 20", newMeter(t, one)},
		{"with five payloads", "≤ 20", newMeter(t, five)},
		{"behind a NAT that forgets after 30 s", "≤ 30", newMeter(t, nat)},
		{"while a command waits for its window", "≤ 20", newMeter(t, waiting)},
		{"a node without a vote", "≤ 250", newMeter(t, ship)},
	}
	end := time.Now().Add(usageCounting)
	time.Sleep(usageCounting / 3) // until the other test has set up its shops, which takes all processors
	ofLAN, ofWAN := lan.followerUsage(), wan.followerUsage()
	time.Sleep(time.Until(end))
	for _, line := range usage {
		harness.LeaveRow(t, line.name, line.link.monthly()/1e6, "MB", line.goal)
	}
	harness.LeaveRow(t, "a follower, --network lan", ofLAN/1e6, "MB", "≤ 5,000")
	harness.LeaveRow(t, "a follower, --network wan", ofWAN/1e6, "MB", "≤ 2,500")
	lan.requireUndisturbed()
	wan.requireUndisturbed()
	require.Equal(t, "pending", lan.CommandOf(later, "waiting1").State, "the command still waits for its window")
}

// meteredMesh is a cluster whose nodes each have a region and a link of their own. The machines of its
// shops poll the first node.
type meteredMesh struct {
	*siteMesh
	network string                  // the value of --network
	links   map[string]*netlab.Host // of the nodes, by ID
}

// newMeteredMesh starts three voters.
func newMeteredMesh(t *testing.T, network string) *meteredMesh {
	t.Helper()
	m := &meteredMesh{siteMesh: newEmptySiteMesh(t), network: network}
	m.found()
	m.node("n2", "us")
	m.node("n3", "ap")
	m.Eventually("three nodes vote", func() bool { return m.Voters(m.First) == 3 })
	return m
}

// found starts the first node. It does not call FoundBy, which shortens many intervals.
func (m *meteredMesh) found() {
	m.T.Helper()
	m.links = map[string]*netlab.Host{}
	m.Operator = m.node("n1", "eu")
	m.Retry("the first node founds a cluster", "keys", "init")
	// A daily scan within the count would be billed as one every few minutes.
	m.Run("settings", "set", "poll.idle=2s", "agent.scan_interval=0s")
}

// node starts a node on a new host, which it returns. Each node after the first joins the cluster.
func (m *meteredMesh) node(id, region string, flags ...string) *netlab.Host {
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
func (m *meteredMesh) shop(name string, payloads int) *netlab.Host {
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
func (m *meteredMesh) rest() {
	m.T.Helper()
	m.Eventually("all nodes are alive", m.allAlive)
	m.Run("settings", "unset", "poll.idle")
}

func (m *meteredMesh) allAlive() bool {
	alive := 0
	for _, n := range m.Nodes(m.First) {
		if n.Alive {
			alive++
		}
	}
	return alive == len(m.links)
}

// followerUsage returns the bytes a month of the follower with more traffic. A follower that becomes the leader
// costs more, so the count is repeated then.
func (m *meteredMesh) followerUsage() (most float64) {
	m.T.Helper()
	m.Within(2*followerCounting, "the "+m.network+" cluster keeps its leader", func() bool {
		before, _ := m.Leader(m.First)
		var followers []*meter
		for _, n := range m.Nodes(m.First) {
			if n.Voter && n.ID != before {
				followers = append(followers, newMeter(m.T, m.links[n.ID]))
			}
		}
		require.Len(m.T, followers, 2)
		time.Sleep(followerCounting)
		most = max(followers[0].monthly(), followers[1].monthly())
		after, _ := m.Leader(m.First)
		return after == before
	})
	return most
}

// requireUndisturbed fails the test if the figures are not those of a healthy mesh: a process
// that has exited costs nothing.
func (m *meteredMesh) requireUndisturbed() {
	m.T.Helper()
	require.True(m.T, m.allAlive(), "a node of the %s cluster is not alive", m.network)
	for id, p := range m.machines {
		select {
		case <-p.Done:
			m.T.Fatalf("agent %s has exited", id)
		default:
		}
	}
}
