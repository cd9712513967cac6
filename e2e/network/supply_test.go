//go:build linux

package network

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/wire/waits"
)

// TestEveryVersionOutlivesItsNode has machines behind NAT, and upstream sources that no longer have the files. Like every lab
// with routers, each of these also fails if a node tries to connect to a machine.
func TestEveryVersionOutlivesItsNode(t *testing.T) {
	t.Parallel()
	for _, c := range []supplyCase{
		{name: "lost", mishap: (*supplyFleet).loseNode},
		{name: "restored without the files", alone: true, withHolders: true, mishap: restoreWithoutFiles, then: needALostFile},
		{name: "replaced", mishap: replaceNode},
		{name: "restored with the files", alone: true, mishap: func(f *supplyFleet) { f.restore() }},
		{name: "replaced by one without room", mishap: replaceByFullNode},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f, sites := c.prepare(t)
			c.mishap(f)
			for _, kind := range supplyKinds {
				for site, copies := range f.deliver(kind, sites...) {
					t.Logf("%s: %.3f copies down the link of the %s", kind.name, copies, site)
					require.LessOrEqual(t, copies, 1.15, "%s for the %s", kind.name, site)
				}
			}
			if c.then != nil {
				c.then(f)
			}
		})
	}
}

// supplyCase is what happens to the node of a region.
type supplyCase struct {
	name string
	// alone says that the node is the only one. Otherwise another region has two.
	alone bool
	// withHolders adds a store and a metered ship, which get the versions before the mishap.
	withHolders bool
	mishap      func(*supplyFleet)
	then        func(*supplyFleet) // may be nil
}

// prepare returns the fleet before the mishap, and the sites that lack the versions.
func (c *supplyCase) prepare(t *testing.T) (f *supplyFleet, sites []string) {
	t.Helper()
	nodes := 1
	if c.alone {
		f = newSupplyFleet(t, "us")
	} else {
		f = newSupplyFleet(t, "eu")
		f.addOtherRegion()
		nodes = 3
	}
	f.addShop("shop", 2)
	f.addShop("depot", 1)
	sites = []string{"shop", "depot"}
	if !c.withHolders {
		f.publishAll(nodes)
		return f, sites
	}
	f.addShop("ship", 1, "--metered", "yes")
	f.addShop("store", 1)
	f.publishAll(nodes)
	for _, kind := range supplyKinds {
		f.deliver(kind, "ship", "store")
	}
	return f, sites
}

// replaceNode waits until the new node has fetched the image by itself, before any machine asks for it.
func replaceNode(f *supplyFleet) {
	f.loseNode()
	f.Run("nodes", "remove", f.node.ID)
	f.node = f.addServer("us2", "us")
	f.awaitImage(3)
}

// replaceByFullNode leaves the region with a node whose cache is too small for the large files.
func replaceByFullNode(f *supplyFleet) {
	f.node.Stop()
	f.Retry("the stopped node is removed", "nodes", "remove", f.node.ID)
	f.Run("settings", "set", "--region", "us", "node.mirror_quota=1MiB")
	f.node = f.addServer("us2", "us")
	f.Eventually("all machines poll the new node", func() bool {
		var agents []api.Agent
		f.RunJSON(&agents, "agents")
		return !slices.ContainsFunc(agents, func(a api.Agent) bool { return a.Presence == nil || a.Presence.Node != "us2" })
	})
}

// restoreWithoutFiles requires that the store brings the files back. The metered ship has them too.
func restoreWithoutFiles(f *supplyFleet) {
	f.Publish("3", []byte("no machine has this version"))
	ship, store := f.crossing("ship", supplySize), f.crossing("store", supplySize)
	f.restore("--no-payloads")
	f.T.Cleanup(func() {
		if f.T.Failed() {
			return
		}
		_, up := ship()
		require.Less(f.T, up, 0.2, "copies up the link of the metered site")
		_, up = store()
		require.InDelta(f.T, len(supplyKinds), up, 0.3, "each file goes up once")
	})
}

// needALostFile rolls out a version that nobody has. The machine and an event say so, until it is published again.
func needALostFile(f *supplyFleet) {
	var r harness.Rollout
	f.RunJSON(&r, "rollout", "create", "app", "--version", "3", "--to", "agent:depot1")
	f.Eventually("the machine says which file is missing", func() bool {
		var c api.Command
		f.RunJSON(&c, "commands", r.ID+":depot1")
		return c.Wait != nil && c.Wait.Code == waits.Missing
	})
	var event api.FleetEvent
	isOpen := func() bool {
		var events []api.FleetEvent
		f.RunJSON(&events, "events")
		i := slices.IndexFunc(events, func(e api.FleetEvent) bool { return e.Kind == api.EventFileMissing && e.State == api.EventOpen })
		if i >= 0 {
			event = events[i]
		}
		return i >= 0
	}
	f.Eventually("an event says so", isOpen)
	require.Equal(f.T, "app/3", event.Subject)
	require.Contains(f.T, event.Advice, "redflag publish FILE --name app --version 3")

	f.Publish("3", []byte("no machine has this version"))
	f.AwaitRollout(r.ID)
	require.Equal(f.T, "no machine has this version", f.crews["depot"][0].Read(agentDir+"/artifacts/app/current/app.bin"))
	f.Eventually("the event is resolved", func() bool { return !isOpen() })
}
