//go:build linux

package network

import (
	"archive/tar"
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/images"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

var satellite = netlab.Link{Up: 512_000, Down: 512_000}

// ships is a node on shore, and sites whose machines have three packages, an image and a payload in version 1.
type ships struct {
	fleet
	source *harness.AptSource
	digest string              // of the last image
	crews  map[string][]server // by site
}

func newShips(t *testing.T) *ships {
	t.Helper()
	harness.NeedPrivateRoots(t)
	s := &ships{crews: map[string][]server{}}
	s.meteredMesh = &meteredMesh{siteMesh: newEmptySiteMesh(t), network: "wan"}
	s.found()
	s.beginPeriodEarlier()
	sendRealPackets(t, s.Operator)
	s.source = harness.NewAptSource(t, harness.Listen(t, s.links["n1"], s.links["n1"].IP+":8080"))
	s.registry = harness.NewImageRegistry(t, s.links["n1"], s.links["n1"].IP+":5000", "")
	s.Run("mirror", "origins", "--allow", s.source.Host+","+s.registry.Host)
	s.offer(1)
	return s
}

// edition returns text that compresses to about size bytes. A later version has changed a fifth of it.
func edition(seed, version, size int) []byte {
	b := harness.Random(uint64(seed), size)
	copy(b[size/2:], harness.Random(uint64(100*seed+version), size/5))
	return hex.AppendEncode(nil, b)
}

// offer makes a version of the packages, the image and the payload available.
func (s *ships) offer(version int) {
	s.T.Helper()
	for name, size := range map[string]int{"large": 1500 << 10, "small": 400 << 10, "tiny": 10 << 10} {
		s.source.Replace(name, fmt.Sprint(version), map[string][]byte{"usr/share/" + name + "/data": edition(size, version, size)})
	}
	var layer bytes.Buffer
	w, file := tar.NewWriter(&layer), edition(1, version, 2<<20)
	require.NoError(s.T, w.WriteHeader(&tar.Header{Name: "app", Size: int64(len(file))}))
	harness.Must(w.Write(file))
	require.NoError(s.T, w.Close())
	s.digest = s.registry.PushLayers(fmt.Sprint("app:", version), layer.Bytes())
	s.Publish(fmt.Sprint(version), edition(2, version, 2<<20))
}

// addNode adds a node without a vote to a site, with a region of its own, and returns its address. Nodes must reach each
// other, so the router stops translating addresses.
func (s *meteredMesh) addNode(site string, host *netlab.Host) string {
	s.T.Helper()
	router := s.sites[site].Gateway()
	run(s.T, router, "nft flush ruleset")
	run(s.T, s.links["n1"], "ip route add 192.168.0.0/16 via "+router.IP)
	sendRealPackets(s.T, host)
	s.Host = host
	return s.Node(site, site, "--mesh-listen", host.IP+":7000", "--network", s.network, "--non-voter",
		"--join", s.First.Runtime.Mesh, "--token", s.Run("token", "create", "--kind", "node")).Runtime.Mesh
}

func run(t *testing.T, on *netlab.Host, script string) {
	t.Helper()
	out, err := on.Command(t.Context(), "sh", "-ec", script).CombinedOutput()
	require.NoError(t, err, "%s\n%s", script, out)
}

// addShip adds a site. Its link is fast until the test shapes it.
func (s *ships) addShip(site string, machines int, withNode bool) {
	s.T.Helper()
	s.sites[site] = harness.Must(s.internet.Router(netlab.Link{}))
	flags := []string{"--metered", "yes"}
	if withNode {
		flags = []string{"--region", site, "--node", s.addNode(site, harness.Must(s.sites[site].Host(netlab.Link{})))}
	}
	for i := range machines {
		m := server{host: harness.Must(s.sites[site].Host(netlab.Link{}))}
		sendRealPackets(s.T, m.host)
		m.PrivateRoot = harness.NewPrivateSystem(s.Mesh, m.host, "/", fmt.Sprint(site, i+1), flags...)
		s.Run("agents", "label", m.Agent, "site="+site)
		s.setUp(&m, s.source)
		s.servers, s.crews[site] = append(s.servers, m), append(s.crews[site], m)
	}
}

// setUp gives a machine the packages of a source, and an engine.
func (s *ships) setUp(m *server, source *harness.AptSource) {
	s.T.Helper()
	m.Write("/etc/apt/keyrings/test.gpg", string(harness.Must(os.ReadFile(source.Key))), 0o644)
	m.Write("/etc/apt/sources.list", source.Line("/etc/apt/keyrings/test.gpg")+"\n", 0o644)
	m.Must("rm -f /etc/apt/apt.conf.d/*; redflag agent packages enable; apt-get -qq update; apt-get -qq install large small tiny")
	m.engine = harness.NewImageClient(s.T, m.host, m.Path(agentDir), images.DefaultAddress, s.registry.Host)
}

// begin installs version 1 of the image and the payload, and then approves version 2 of the packages.
func (s *ships) begin() {
	s.T.Helper()
	s.pull("app:1")
	s.roll("app", "--version", "1")
	s.offer(2)
	s.roll("--kind", "scan", "--urgent") // it refreshes lists that are not old
	s.Run("patches", "approve", "2026-12", "--reboot", "never", "--yes")
}

// update starts the rollouts of version 2 to some machines, and returns their IDs.
func (s *ships) update(to string) (rollouts []string) {
	s.T.Helper()
	for _, what := range [][]string{{"rollout", "create", "2026-12"}, {"images", "prefetch", s.registry.Host + "/app:2"}, {"rollout", "create", "app", "--version", "2"}} {
		var r harness.Rollout
		s.RunJSON(&r, slices.Concat(what, []string{"--to", to})...)
		rollouts = append(rollouts, r.ID)
	}
	return rollouts
}

// awaitUpdated waits until some machines have version 2 of everything.
func (s *ships) awaitUpdated(rollouts []string, machines []server) {
	s.T.Helper()
	for _, id := range rollouts {
		var r harness.Rollout
		s.Within(5*time.Minute, "the rollout is done", func() bool {
			if s.RunJSON(&r, "rollout", "show", id); r.State != "done" {
				time.Sleep(5 * time.Second) // each look asks the node on board
			}
			return r.State == "done"
		})
		for _, m := range machines {
			m.WantState("succeeded", s.CommandOf(r, m.Agent))
		}
	}
	for _, m := range machines {
		require.Equal(s.T, "2 2 2", m.Must(`echo $(dpkg-query --show --showformat='${Version} ' large small tiny)`))
		require.True(s.T, string(edition(2, 2, 2<<20)) == m.Must("cat "+agentDir+"/artifacts/app/current/app.bin"), "the payload of %s", m.Agent)
		require.NoError(s.T, m.engine.Pull(s.T.Context(), s.registry.Host+"/app:2"))
	}
}
