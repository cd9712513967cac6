//go:build linux

package network

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/images"
	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

// supplySize is the size of the payload, of the large package and of the layer.
const supplySize = 4 << 20

// supplyFleet is a region "us" whose machines are all behind NAT, and a version of each kind that its machines lack.
type supplyFleet struct {
	*siteMesh
	node     *harness.Proc // of the region
	source   *harness.AptSource
	registry *harness.ImageRegistry
	crews    map[string][]server // by site
	image    string              // with its digest
	parts    []string            // the SHA-256 of its blobs
	app      []byte
}

// newSupplyFleet starts the first node, in a region.
func newSupplyFleet(t *testing.T, region string) *supplyFleet {
	t.Helper()
	harness.NeedPrivateRoots(t)
	f := &supplyFleet{siteMesh: newEmptySiteMesh(t), crews: map[string][]server{}}
	f.node = f.FoundBy(f.addServer("n1", region))
	f.Run("settings", "set", "poll.idle=2s", "poll.pending=1s", "poll.downloading=1s", "poll.installing=1s", "publish.deltas=0", "agent.deltas=never")
	upstream := harness.Must(f.internet.Host(netlab.Link{}))
	f.source = harness.NewAptSource(t, harness.Listen(t, upstream, upstream.IP+":8080"))
	f.registry = harness.NewImageRegistry(t, upstream, upstream.IP+":5000", "")
	f.Run("mirror", "origins", "--allow", f.source.Host+","+f.registry.Host)
	f.release("1", 1)
	return f
}

// addServer starts a node on a host of its own. The operator works on that of the first.
func (f *supplyFleet) addServer(id, region string) *harness.Proc {
	f.T.Helper()
	host := harness.Must(f.internet.Host(netlab.Link{}))
	sendRealPackets(f.T, host)
	f.Host, f.hosts[id] = host, host
	flags := []string{"--mesh-listen", host.IP + ":7420"}
	if f.First == nil {
		f.Operator = host
	} else {
		flags = append(flags, "--join", f.First.Runtime.Mesh, "--token", f.Run("token", "create", "--kind", "node"))
	}
	return f.Node(id, region, flags...)
}

// addShop adds a site whose machines have version 1 of the packages.
func (f *supplyFleet) addShop(site string, machines int, flags ...string) {
	f.T.Helper()
	f.sites[site] = harness.Must(f.internet.Router(netlab.Link{Up: 40_000_000, Down: 40_000_000}))
	for i := range machines {
		m := server{host: harness.Must(f.sites[site].Host(netlab.Link{}))}
		enrolment := append([]string{"--region", "us", "--node", f.node.Runtime.Mesh}, flags...)
		m.PrivateRoot = harness.NewPrivateSystem(f.Mesh, m.host, "/", fmt.Sprint(site, i+1), enrolment...)
		f.Run("agents", "label", m.Agent, "site="+site)
		m.Write("/etc/apt/keyrings/test.gpg", string(harness.Must(os.ReadFile(f.source.Key))), 0o644)
		m.Write("/etc/apt/sources.list", f.source.Line("/etc/apt/keyrings/test.gpg")+"\n", 0o644)
		m.Must("rm -f /etc/apt/apt.conf.d/*; apt-get -qq update; apt-get -qq install large small")
		m.engine = harness.NewImageClient(f.T, m.host, m.Path(agentDir), images.DefaultAddress, f.registry.Host)
		f.crews[site] = append(f.crews[site], m)
	}
}

// release replaces the packages of the source.
func (f *supplyFleet) release(version string, size int) {
	f.source.Replace("large", version, map[string][]byte{"usr/share/large/data": harness.Random(1, size)})
	f.source.Replace("small", version, map[string][]byte{"usr/share/small/data": []byte(version)})
}

// publishAll publishes a payload, a patch set and a project with a public image. Once all regions have their files, the
// package source replaces the packages, and the registry shuts down.
func (f *supplyFleet) publishAll(nodes int) {
	f.T.Helper()
	f.app = harness.Random(2, supplySize)
	f.Publish("2", f.app)

	f.release("2", supplySize)
	f.Finish("rollout", "create", "--kind", "scan", "--to", "all", "--urgent")
	f.Run("patches", "approve", "2027-01", "--reboot", "never", "--rehearse-within", "0", "--yes")

	image, layers := f.registry.Push("shop:2", supplySize)
	f.image = f.registry.Host + "/shop@" + harness.Must(image.Digest()).String()
	require.NoError(f.T, os.WriteFile(f.Path("compose.yaml"), []byte("services: {web: {image: '"+f.image+"'}}"), 0o600))
	f.Run("publish", f.Path("compose.yaml"), "--name", "shop", "--version", "2", "--type", "compose")
	f.parts = []string{strings.TrimPrefix(layers[0], "sha256:"), harness.Must(image.ConfigName()).Hex}
	f.awaitImage(nodes)

	f.release("3", 1)
	f.registry.Stop()
}

// awaitImage waits until each region has the image, in a cluster with a number of living nodes.
func (f *supplyFleet) awaitImage(nodes int) {
	f.T.Helper()
	f.Eventually("all regions keep the image", func() bool {
		var caches []api.MirrorNode
		f.RunJSON(&caches, "mirror")
		kept := map[string][]string{} // by region
		for _, cache := range caches {
			for _, c := range cache.Largest {
				kept[cache.Region] = append(kept[cache.Region], c.SHA256)
			}
		}
		for _, cache := range caches {
			for _, part := range f.parts {
				if !slices.Contains(kept[cache.Region], part) {
					return false
				}
			}
		}
		return len(caches) == nodes
	})
}

// supplyKind is a kind of version.
type supplyKind struct {
	name string
	// rollOut is the command that sends the version to machines.
	rollOut func(*supplyFleet) []string
	// check looks at the machine itself.
	check func(*supplyFleet, server)
}

var supplyKinds = []supplyKind{
	{
		name:    "payload",
		rollOut: func(*supplyFleet) []string { return []string{"rollout", "create", "app", "--version", "2"} },
		check: func(f *supplyFleet, m server) {
			require.True(f.T, string(f.app) == m.Read(agentDir+"/artifacts/app/current/app.bin"), "the payload of %s", m.Agent)
		},
	},
	{
		name:    "patch set",
		rollOut: func(*supplyFleet) []string { return []string{"rollout", "create", "2027-01"} },
		check: func(f *supplyFleet, m server) {
			require.Equal(f.T, "2 2", m.Must(`echo $(dpkg-query --show --showformat='${Version} ' large small)`), "the packages of %s", m.Agent)
		},
	},
	{
		name:    "public image",
		rollOut: func(f *supplyFleet) []string { return []string{"images", "prefetch", f.image} },
		check: func(f *supplyFleet, m server) {
			f.AwaitEngineAddress(m.host, images.DefaultAddress)
			require.NoError(f.T, m.engine.Pull(f.T.Context(), f.image), "the image of %s", m.Agent)
		},
	},
}

// deliver sends a version to the machines of some sites, who must get it at the first try. It returns the copies that each
// site's link has carried down.
func (f *supplyFleet) deliver(kind supplyKind, sites ...string) map[string]float64 {
	f.T.Helper()
	command, crossed := kind.rollOut(f), map[string]func() (float64, float64){}
	for _, site := range sites {
		crossed[site] = f.crossing(site, supplySize)
		for _, m := range f.crews[site] {
			command = append(command, "--to", "agent:"+m.Agent)
		}
	}
	r := f.Finish(append(command, "--no-retry")...)
	copies := map[string]float64{}
	for _, site := range sites {
		for _, m := range f.crews[site] {
			m.WantState("succeeded", f.CommandOf(r, m.Agent))
			kind.check(f, m)
		}
		copies[site], _ = crossed[site]()
	}
	return copies
}

// addOtherRegion gives a fleet that was founded in "eu" a second node there, which is far from all others, and the node of "us".
func (f *supplyFleet) addOtherRegion() {
	f.T.Helper()
	f.addServer("far", "eu")
	harness.Must(f.hosts["far"].Impair(netlab.Quality{Delay: 30 * time.Millisecond}))
	f.node = f.addServer("us1", "us")
	f.Eventually("three nodes vote", func() bool { return f.Voters(f.First) == 3 })
}

// loseNode takes the server of the region's node away without a word, and waits until the nearest other stands in.
func (f *supplyFleet) loseNode() {
	f.T.Helper()
	require.NoError(f.T, f.hosts[f.node.ID].Cut(true))
	f.node.Kill()
	var regions []api.Region
	hasStandIn := func(r api.Region) bool { return r.StandIn }
	f.Eventually("another node stands in", func() bool {
		f.RunJSON(&regions, "regions")
		return slices.ContainsFunc(regions, hasStandIn)
	})
	require.Equal(f.T, "n1", regions[slices.IndexFunc(regions, hasStandIn)].Acting)
}

// restore loses the only node with its disk, and restores it from a backup that it makes with flags.
func (f *supplyFleet) restore(flags ...string) {
	f.T.Helper()
	require.NoError(f.T, os.WriteFile(f.Path("passphrase"), []byte("a long passphrase"), 0o600))
	common := []string{f.Path("backup"), "--data-dir", f.Path("n1"), "--passphrase-file", f.Path("passphrase")}
	f.Run(slices.Concat([]string{"backup"}, common, flags)...)
	f.node.Kill()
	require.NoError(f.T, os.RemoveAll(f.Path("n1")))
	f.Run(slices.Concat([]string{"restore"}, common, []string{"--yes"})...)
	f.node.Start()
	f.Retry("the restored node answers", "nodes")
}
