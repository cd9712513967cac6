//go:build linux

package network

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/tier"
)

// siteMesh is a node in a data centre, and sites as most fleets have them: machines behind a
// router with NAT, which share its thin link.
type siteMesh struct {
	*harness.Mesh
	internet *netlab.Switch
	sites    map[string]*netlab.Switch
	hosts    map[string]*netlab.Host // of the machines
	machines map[string]*harness.Proc
	flags    []string // flags for agents that start from now on
}

// newEmptySiteMesh returns a mesh that has only its internet, without nodes or sites.
func newEmptySiteMesh(t *testing.T) *siteMesh {
	t.Helper()
	lab := harness.NewLab(t)
	m := &siteMesh{
		Mesh: harness.NewMesh(t), sites: map[string]*netlab.Switch{}, hosts: map[string]*netlab.Host{}, machines: map[string]*harness.Proc{},
	}
	var err error
	m.internet, err = lab.Switch(nil, netlab.Link{})
	require.NoError(t, err)
	return m
}

func newSiteMesh(t *testing.T) *siteMesh {
	t.Helper()
	m := newEmptySiteMesh(t)
	host, err := m.internet.Host(netlab.Link{})
	require.NoError(t, err)
	m.Host, m.Operator = host, host
	m.FoundBy(m.Node("n1", "eu", "--mesh-listen", host.IP+":7000"))
	// The figures are those of the payload: polls must not add much to them.
	m.Run("settings", "set", "poll.idle=1s", "poll.pending=1s", "poll.downloading=1s", "poll.installing=500ms",
		"publish.deltas=0", "publish.zstd_level=0")
	return m
}

// site adds a site with machines that are named after it, and waits until they poll.
func (m *siteMesh) site(name string, link netlab.Link, machines int, tokenFlags ...string) {
	m.T.Helper()
	router, err := m.internet.Router(link)
	if errors.Is(err, netlab.ErrUnavailable) {
		tier.Missing(m.T, err)
	}
	require.NoError(m.T, err)
	m.sites[name] = router
	token := m.Run(append([]string{"token", "create", "--seats", fmt.Sprint(machines)}, tokenFlags...)...)
	for i := range machines {
		m.join(name, fmt.Sprintf("%s%d", name, i+1), token)
	}
	m.awaitPolls()
}

func (m *siteMesh) awaitPolls() {
	m.T.Helper()
	m.Eventually("all machines poll", func() bool {
		var agents []api.Agent
		m.RunJSON(&agents, "agents")
		polling := 0
		for _, a := range agents {
			if a.Presence != nil {
				polling++
			}
		}
		return polling == len(m.machines)
	})
}

// join adds a machine to a site. As on a real machine, the agent listens on all addresses.
func (m *siteMesh) join(site, id, token string) {
	m.T.Helper()
	host, err := m.sites[site].Host(netlab.Link{})
	require.NoError(m.T, err)
	m.Host, m.hosts[id] = host, host
	args := []string{"agent", "--id", id, "--region", "eu", "--data-dir", m.Path(id), "--node", m.First.Runtime.Mesh, "--token", token}
	m.machines[id] = m.Start(id, append(args, m.flags...)...)
}

// of returns the machines of a site.
func (m *siteMesh) of(site string) (ids []string) {
	for _, id := range slices.Sorted(maps.Keys(m.machines)) {
		if id[:len(id)-1] == site {
			ids = append(ids, id)
		}
	}
	return ids
}

// crossing counts the traffic on the link of a site from now on. The returned function reports it in copies of
// size bytes, down and up, excluding the framing overhead of full packets.
func (m *siteMesh) crossing(site string, size int64) func() (down, up float64) {
	m.T.Helper()
	downBefore, upBefore, err := m.sites[site].Counters()
	require.NoError(m.T, err)
	return func() (float64, float64) {
		m.T.Helper()
		down, up, err := m.sites[site].Counters()
		require.NoError(m.T, err)
		return float64(down-downBefore) / harness.Framing / float64(size), float64(up-upBefore) / harness.Framing / float64(size)
	}
}

// fresh publishes a payload of random bytes as a version of "app".
func (m *siteMesh) fresh(version string, size int) []byte {
	m.T.Helper()
	payload := make([]byte, size)
	_, _ = rand.Read(payload)
	m.Publish(version, payload)
	return payload
}

// has reports whether the machines have installed a payload.
func (m *siteMesh) has(payload []byte, machines ...string) bool {
	for _, id := range machines {
		b, err := os.ReadFile(m.Path(id, "artifacts", "app", "current", "app.bin"))
		if err != nil || !bytes.Equal(b, payload) {
			return false
		}
	}
	return true
}

// install creates a rollout without waiting for it.
func (m *siteMesh) install(version string, to ...string) (id string) {
	m.T.Helper()
	args := harness.AllAtOnce("rollout", "create", "app", "--version", version)
	for _, target := range to {
		args = append(args, "--to", target)
	}
	var r harness.Rollout
	m.RunJSON(&r, args...)
	return r.ID
}

// mostCopies is the most traffic, in copies, that may cross a site's link for one payload. lateCopies is the limit
// for a machine that comes later. Polls and metadata cross the same link.
const mostCopies, lateCopies = 1.10, 0.02

// TestSiteBehindRouter has four machines behind one router. Whatever happens to them, a payload
// crosses their link once.
func TestSiteBehindRouter(t *testing.T) {
	t.Parallel()
	m := newSiteMesh(t)
	m.site("shop", netlab.Link{Up: 10_000_000, Down: 40_000_000}, 4)
	shop := m.of("shop")

	const size = 8 << 20
	payload := m.fresh("1.0.0", size)
	crossed := m.crossing("shop", size)
	id := m.install("1.0.0", "all")
	m.Eventually("all machines have the payload", func() bool { return m.has(payload, shop...) })
	down, up := crossed()
	t.Logf("four machines: %.3f copies down, %.3f up", down, up)
	require.LessOrEqual(t, down, mostCopies)
	require.LessOrEqual(t, up, 0.1)
	m.Eventually("the node shows what crossed the link", func() bool {
		var s api.Swarm
		m.RunJSON(&s, "swarm", "show", id)
		return len(s.Sites) == 1 && s.Sites[0].Complete == 4 && s.Sites[0].DownCopies > 0.9 && s.Sites[0].DownCopies <= mostCopies && s.Sites[0].Warning == ""
	})

	// One machine is killed while it fetches, and comes back when the others have finished.
	require.NoError(t, m.sites["shop"].Shape(netlab.Link{Up: 2_000_000, Down: 16_000_000}))
	payload = m.fresh("2.0.0", size)
	crossed = m.crossing("shop", size)
	m.install("2.0.0", "all")
	m.Eventually("a part of the payload is in the shop", func() bool { down, _ := crossed(); return down > 0.25 })
	m.machines["shop2"].Kill()
	m.Eventually("the others finish", func() bool { return m.has(payload, "shop1", "shop3", "shop4") })
	m.machines["shop2"].Start()
	m.Eventually("the killed machine finishes", func() bool { return m.has(payload, "shop2") })
	down, _ = crossed()
	t.Logf("with a killed machine: %.3f copies down", down)
	require.LessOrEqual(t, down, mostCopies+0.1, "what the killed machine had begun may come again")

	// A machine that is new, or was off, gets everything from its neighbours.
	token := m.Run("token", "create")
	crossed = m.crossing("shop", size)
	m.join("shop", "shop5", token)
	m.Eventually("the late machine finishes", func() bool { return m.has(payload, "shop5") })
	down, _ = crossed()
	t.Logf("a late machine: %.3f copies down", down)
	require.LessOrEqual(t, down, lateCopies, "its enrolment, polls and metadata")

	// The link goes down after all machines have their command and one machine has the payload.
	payload = m.fresh("3.0.0", size)
	m.install("3.0.0", "agent:shop1")
	m.Eventually("one machine has the payload", func() bool { return m.has(payload, "shop1") })
	wake, err := m.machines["shop1"].Pause() // like a machine that sleeps
	require.NoError(t, err)
	require.NoError(t, m.sites["shop"].Shape(netlab.Link{Up: 1_000_000, Down: 1_000_000}))
	id = m.install("3.0.0", "all")
	m.Eventually("the others have their command", func() bool {
		var commands []api.Command
		m.RunJSON(&commands, "commands", "--rollout", id)
		running := 0
		for _, c := range commands {
			if c.State == api.StateRunning {
				running++
			}
		}
		return running == 4
	})
	require.NoError(t, m.sites["shop"].Cut(true))
	// One machine did not get the signed metadata in time, and restarts without a node.
	m.machines["shop2"].Kill()
	require.NoError(t, os.RemoveAll(m.Path("shop2", "trust")))
	m.machines["shop2"].Start()
	require.NoError(t, wake())
	m.Eventually("the others get it from the first", func() bool { return m.has(payload, "shop3", "shop4", "shop5") })
	m.Eventually("so does the one that has restarted, and now waits for its link", func() bool {
		return regexp.MustCompile(`"payload downloaded".*"version":"3.0.0"`).MatchString(m.Log("shop2"))
	})
}

// TestIsolatedSiteIsNamed has two machines that cannot reach each other. Each downloads its own copy,
// and the operator is told why.
func TestIsolatedSiteIsNamed(t *testing.T) {
	t.Parallel()
	m := newSiteMesh(t)
	m.site("cafe", netlab.Link{Up: 10_000_000, Down: 40_000_000}, 2)
	require.NoError(t, m.sites["cafe"].Isolate())
	const size = 4 << 20
	payload := m.fresh("1.0.0", size)
	crossed := m.crossing("cafe", size)
	id := m.install("1.0.0", "all")
	m.Eventually("both machines have the payload", func() bool { return m.has(payload, m.of("cafe")...) })
	down, _ := crossed()
	require.Greater(t, down, 1.9)
	m.Eventually("the node warns", func() bool {
		var s api.Swarm
		m.RunJSON(&s, "swarm", "show", id)
		return len(s.Sites) == 1 && s.Sites[0].Warning != ""
	})
	text := m.Run("swarm", "show", id)
	require.Contains(t, text, "isolate its clients")
}

// TestMeteredSite has a canary on a ship, which uploads nothing over its link. Its neighbour comes
// later. The next version comes as a delta.
func TestMeteredSite(t *testing.T) {
	t.Parallel()
	m := newSiteMesh(t)
	m.Run("settings", "set", "publish.deltas=1")
	m.flags = []string{"--metered", "yes"}
	m.site("ship", netlab.Link{Up: 10_000_000, Down: 40_000_000}, 2)
	const size = 6 << 20
	payload := m.fresh("1.0.0", size)
	m.install("1.0.0", "agent:ship1")
	m.AwaitLog("ship1", "seeding changed")
	crossed := m.crossing("ship", size)
	m.install("1.0.0", "agent:ship2")
	m.Eventually("both have the payload", func() bool { return m.has(payload, m.of("ship")...) })
	down, _ := crossed()
	require.LessOrEqual(t, down, lateCopies)

	_, _ = rand.Read(payload[:size/3])
	m.Publish("2.0.0", payload)
	m.install("2.0.0", "all")
	var s api.Swarm
	m.Eventually("the node shows what crossed the link", func() bool {
		m.RunJSON(&s, "swarm", "show", "app")
		return len(s.Sites) == 1 && s.Sites[0].Complete == 2
	})
	require.Less(t, s.Sites[0].Down, int64(size/2))
	require.InDelta(t, 1, s.Sites[0].DownCopies, 0.2)
}
