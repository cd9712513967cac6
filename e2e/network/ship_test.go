//go:build linux

package network

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/images"
	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/tier"
)

func TestNodeOnBoardCostsLittleMore(t *testing.T) {
	t.Parallel()
	tier.Release(t, "compares the traffic of two ships for minutes")
	s := newShips(t)
	s.addShip("ship", 2, true)
	s.addShip("boat", 2, false)
	s.begin()
	s.Run("settings", "set", "poll.idle=10s", "site.download_limit=480kbit") // as the manual advises for a thin link
	s.awaitPollsAfter(time.Now())
	before := map[string]int64{}
	for site, router := range s.sites {
		require.NoError(t, router.Shape(satellite))
		before[site] = s.routed(site)
	}
	s.awaitUpdated(s.update("all"), s.servers)
	ship, boat := s.routed("ship")-before["ship"], s.routed("boat")-before["boat"]
	t.Logf("with a node %d bytes, without %d: %.2f times", ship, boat, float64(ship)/float64(boat))
	require.Less(t, boat, int64(3_000_000), "the deltas have 2 MB")
	require.Less(t, float64(ship), 1.15*float64(boat))

	require.NoError(t, s.sites["boat"].Shape(fastLink))
	s.Run("settings", "unset", "site.download_limit")
	idle := s.routed("ship")
	s.fresh("3", 2<<20)
	require.Equal(t, "done", s.AwaitRollout(s.install("3", "label:site=boat")).State)
	require.Less(t, s.routed("ship")-idle, int64(100_000), "the payload is for another site")
	s.awaitTrueUsage("ship")
}

// The node is in another VLAN than the machine.
func TestCapsOfASiteApplyToItsNode(t *testing.T) {
	t.Parallel()
	const size, limit = 2 << 20, 2_000_000
	m := &meteredMesh{siteMesh: newEmptySiteMesh(t), network: "wan"}
	m.found()
	m.beginPeriodEarlier()
	sendRealPackets(t, m.Operator)
	payload := m.fresh("1", size)
	m.sites["ship"] = harness.Must(m.internet.Router(netlab.Link{}))
	bridge, cabin := harness.Must(m.sites["ship"].Host(netlab.Link{})), harness.Must(m.sites["ship"].Host(netlab.Link{}))
	run(t, m.sites["ship"].Gateway(), "ip addr add 192.168.9.1/24 dev lan")
	run(t, bridge, "ip addr flush eth0; ip addr add 192.168.9.5/24 dev eth0; ip route add default via 192.168.9.1")
	bridge.IP = "192.168.9.5"
	m.Run("settings", "set", "site.networks=192.168.9.0/24,"+cabin.IP+"/24", fmt.Sprint("site.download_limit=", limit, "bit"), "--label", "site=ship")
	node := m.addNode("ship", bridge)
	board := func(id string) *harness.Proc {
		m.Host = cabin
		return m.Start(id, "agent", "--id", id, "--region", "ship", "--data-dir", m.Path(id), "--node", node, "--token", m.Run("token", "create", "--label", "site=ship"))
	}
	first := board("cabin")
	m.Eventually("the node is a part of the site", func() bool {
		out, _, _ := m.Try("sites", "show", "ship", "--json")
		return strings.Contains(strings.Join(strings.Fields(out), ""), `"nodes":["ship"]`)
	})
	require.Less(t, m.routed("ship"), int64(size/2), "nobody has asked for the payload")

	m.install("1", "all")
	m.Eventually("the download has begun", func() bool { return m.routed("ship") > size/2 })
	began, before := time.Now(), m.routed("ship")
	m.Eventually("the machine has the payload", func() bool { return m.has(payload, "cabin") })
	require.Less(t, float64(m.routed("ship")-before)*8/time.Since(began).Seconds(), 1.15*limit)

	// Neither a cap nor an allowance holds back what is on board. At 64 kbit/s it would take four minutes.
	m.Run("settings", "set", "site.download_limit=64kbit", "site.monthly_limit=1MB", "--label", "site=ship")
	first.Kill()
	board("galley")
	m.Eventually("the second machine has the payload", func() bool { return m.has(payload, "galley") })
	m.awaitTrueUsage("ship")
}

func TestMachineBehindAForwardedPort(t *testing.T) {
	t.Parallel()
	m := newSiteMesh(t)
	node := m.Operator.(*netlab.Host)
	registry := harness.NewImageRegistry(t, node, node.IP+":5000", "")
	m.Run("mirror", "origins", "--allow", registry.Host)
	_, layers := registry.Push("app:1", 2<<20, 200<<10)
	m.sites["shop"] = harness.Must(m.internet.Router(netlab.Link{}))
	run(t, m.sites["shop"].Gateway(), fmt.Sprintf(`nft add chain ip nat in '{ type nat hook prerouting priority -100; }'
		nft add rule ip nat in ip daddr 192.0.2.1 tcp dport 443 dnat to %s
		nft add rule ip filter in tcp dport 7000 ct original proto-dst 7000 reject with tcp reset`, m.First.Runtime.Mesh))
	m.Host = harness.Must(m.sites["shop"].Host(netlab.Link{}))
	m.machines["shop1"] = m.Start("shop1", "agent", "--id", "shop1", "--region", "eu", "--data-dir", m.Path("shop1"), "--node", "192.0.2.1:443", "--token", m.Run("token", "create"))
	m.awaitPolls()
	require.Equal(t, "succeeded", m.CommandOf(m.Finish("images", "prefetch", registry.Host+"/app:1", "--to", "all"), "shop1").State)
	var mirrors []api.MirrorNode
	m.RunJSON(&mirrors, "mirror")
	require.Greater(t, mirrors[0].Contents, len(layers), "they have come through the node")
}

func TestUpdatesOnAStick(t *testing.T) {
	tier.Release(t, "has three machines with apt and images")
	t.Parallel()
	s := newShips(t)
	s.addShip("ship", 3, false)
	s.begin()
	s.Run("settings", "set", "site.monthly_limit=1MB", "--label", "site=ship")
	s.Eventually("the allowance is used up", func() bool { return s.usage("ship").Left == 0 })
	s.awaitPollsAfter(time.Now())
	_, warning, err := s.Try("rollout", "create", "app", "--version", "2", "--to", "all", "--dry-run")
	require.NoError(t, err)
	require.Contains(t, warning, "redflag stick")
	s.Run("settings", "set", "poll.idle=5s")
	before, rollouts := s.routed("ship"), s.update("all")
	s.Eventually("all machines wait", func() bool { return s.usage("ship").Waiting == 3 })

	stick := s.Path("stick")
	write := func() {
		for _, id := range rollouts {
			require.Contains(t, s.Run("stick", stick, "--rollout", id, "--to", "label:site=ship"), "redflag agent import")
		}
	}
	purser := s.crews["ship"][1]
	carry := func() (string, error) {
		shell(t, "/", `mkdir -p "$2"; cp "$1"/* "$2"`, stick, purser.Path("/tmp/stick"))
		return purser.Sh("redflag agent import /tmp/stick")
	}
	write()
	var all []api.Artifact
	s.RunJSON(&all, "artifacts")
	payload := all[slices.IndexFunc(all, func(a api.Artifact) bool { return a.Name == "app" && a.Version == "2" })]
	require.NoError(t, os.Truncate(filepath.Join(stick, payload.SHA256), payload.Length-1))
	require.NoError(t, os.WriteFile(filepath.Join(stick, "holiday.jpg"), []byte("a beach"), 0o644))
	out, err := carry()
	require.Error(t, err, out)
	require.Contains(t, out, payload.SHA256+" is ignored: it is damaged or cut short")
	require.Contains(t, out, "holiday.jpg is ignored")
	require.Contains(t, out, "told 2 other machines")
	for _, id := range rollouts[:2] {
		require.Equal(t, "done", s.AwaitRollout(id).State, "the rest is used")
	}
	require.Contains(t, s.Run("commands", "show", rollouts[2]+":ship1"), "the data cap of site ship")

	write()
	out, err = carry()
	require.NoError(t, err, out)
	s.awaitUpdated(rollouts, s.servers)
	t.Logf("the link has carried %d bytes", s.routed("ship")-before)
	require.Less(t, s.routed("ship")-before, int64(1_000_000))
}

// The ship is a cluster of its own, and reaches neither the source of the packages nor the registry.
func TestBundleCarriesPackagesAndImages(t *testing.T) {
	t.Parallel()
	shore := newShips(t)
	shore.addShip("office", 1, false)
	ship := harness.NewMesh(t)
	router := harness.Must(shore.internet.Router(netlab.Link{}))
	bridge, cabin := harness.Must(router.Host(netlab.Link{})), server{host: harness.Must(router.Host(netlab.Link{}))}
	ship.Host, ship.Operator = bridge, bridge
	ship.FoundBy(ship.Node("n1", "eu", "--mesh-listen", bridge.IP+":7000"))
	cabin.PrivateRoot = harness.NewPrivateSystem(ship, cabin.host, "/", "cabin")
	shore.setUp(&cabin, shore.source)
	run(t, router.Gateway(), `nft add rule ip filter in oifname eth0 meta l4proto tcp reject with tcp reset`)

	shore.begin()
	project := shore.Path("compose.yaml")
	require.NoError(t, os.WriteFile(project, []byte("services:\n  app:\n    image: "+shore.registry.Host+"/app:2\n"), 0o644))
	shore.Run("publish", project, "--name", "till", "--version", "2", "--type", "compose")
	bundle := shore.Path("port.tar")
	_, root, _ := strings.Cut(shore.Run("bundle", "export", bundle), "--root ")
	refusesEveryDamage(t, ship, bundle, root)
	_, warning, err := ship.Try("bundle", "import", bundle, "--root", root)
	require.NoError(t, err, warning)
	require.Contains(t, warning, "--allow "+shore.registry.Host)
	ship.Run("mirror", "origins", "--allow", shore.registry.Host)

	cabin.Succeeds(api.PatchesArtifact, "2026-12")
	require.Equal(t, "2", cabin.Must(`dpkg-query --show --showformat='${Version}' large`))
	ship.AwaitEngineAddress(cabin.host, images.DefaultAddress)
	ship.Eventually("the engine pulls the image", func() bool { return cabin.engine.Pull(t.Context(), shore.registry.Host+"/app@"+shore.digest) == nil })
}

// refusesEveryDamage imports copies of a bundle that are changed or cut short in each of its payloads, lists,
// packages, manifests and layers.
func refusesEveryDamage(t *testing.T, m *harness.Mesh, bundle, root string) {
	t.Helper()
	whole := harness.Must(os.ReadFile(bundle))
	middles := map[string]int{}
	for rest := bytes.NewReader(whole); rest.Len() > 0; { // one tar file follows the other
		files := tar.NewReader(rest)
		for h, err := files.Next(); !errors.Is(err, io.EOF); h, err = files.Next() {
			require.NoError(t, err)
			if !strings.HasPrefix(h.Name, "metadata/") && h.Size > 0 {
				middles[h.Name] = len(whole) - rest.Len() + int(h.Size/2)
			}
		}
	}
	require.Greater(t, len(middles), 5)
	damaged := m.Path("damaged.tar")
	// A payload that an import has published is not read again, so go from front to back.
	for _, name := range slices.SortedFunc(maps.Keys(middles), func(a, b string) int { return middles[a] - middles[b] }) {
		changed := bytes.Clone(whole)
		changed[middles[name]] ^= 1
		for _, copied := range [][]byte{changed, whole[:middles[name]]} {
			require.NoError(t, os.WriteFile(damaged, copied, 0o600))
			_, said, err := m.Try("bundle", "import", damaged, "--root", root)
			require.EqualError(t, err, "exit status 1", "%s: %s", name, said)
			require.Regexp(t, `it is damaged: .*\n  next: copy the file again`, said, name)
		}
	}
}

func TestCrewHasTheLastWord(t *testing.T) {
	t.Parallel()
	m := newSiteMesh(t)
	m.site("office", netlab.Link{}, 1)
	m.flags = []string{"--no-override-holds"}
	m.site("ship", netlab.Link{}, 2)
	m.Run("agent", "hold", "--for", "1h", "--data-dir", m.Path("office1"))
	m.Run("agent", "hold", "--for", "1h", "--reason", "entering port", "--data-dir", m.Path("ship1"))
	hook := m.Path("ship2", "hooks", "bridge")
	require.NoError(t, os.WriteFile(hook, []byte("#!/bin/sh\necho on watch; exit 75\n"), 0o700))
	payload := m.fresh("1", 1000)
	var r harness.Rollout
	m.RunJSON(&r, "rollout", "create", "app", "--version", "1", "--to", "all", "--wave", "100%", "--per-site", "0", "--override-holds-after", "1s")
	m.Eventually("the office is overruled", func() bool { return m.has(payload, "office1") })
	for id, reason := range map[string]string{"ship1": "entering port", "ship2": "on watch"} {
		m.Eventually(id+" says whom it waits for", func() bool {
			return strings.Contains(m.Run("commands", "show", r.ID+":"+id), reason+"; the machine's owner allows no override")
		})
		require.False(t, m.has(payload, id))
	}
	m.Run("agent", "hold", "--release", "--data-dir", m.Path("ship1"))
	m.Eventually("the crew has let it pass", func() bool { return m.has(payload, "ship1") })
	require.False(t, m.has(payload, "ship2"))
}
