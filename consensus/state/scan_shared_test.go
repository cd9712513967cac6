package state

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/tier"
)

// scan stores the inventory of an agent.
func (r *rig) scan(agent string, inv *api.Inventory) {
	r.Helper()
	id := fmt.Sprintf("scan%d", r.index)
	r.must(CreateRollout{ID: id, Kind: api.KindScan, Selector: api.Selector{Agents: []string{agent}}}, lease(agent, id+":"+agent))
	done := says("done", id+":"+agent, api.StateSucceeded)
	done.Inventory = inv
	r.must(report(agent, done))
}

// sampleInventory returns an inventory with every field set.
func sampleInventory(updates ...api.PackageUpdate) *api.Inventory {
	return &api.Inventory{
		At: epoch, OS: api.OSFacts{ID: "debian", Version: "12", Name: "Debian GNU/Linux 12", Kernel: "6.1.0-40-amd64", Arch: "amd64"},
		Artifacts: []api.Installed{{Name: "app", Version: "1.0.0"}}, Manager: "apt", Refreshed: epoch.Add(-time.Hour), Updates: updates,
		Pending: len(updates), Security: 1, Sources: []string{"deb.example.org"},
		Indexes: []api.PackageIndex{{URL: "http://deb.example.org/dists/stable/InRelease", Lists: []string{"main/binary-amd64/Packages"}}},
		Reboot:  "a new kernel", Services: []string{"ssh.service"},
	}
}

func sampleUpdate(name, installed, candidate string) api.PackageUpdate {
	return api.PackageUpdate{
		Name: name, Installed: installed, Candidate: candidate, Arch: "amd64", Auto: true, Size: 1 << 20,
		URL: "http://deb.example.org/pool/main/" + name + "_" + candidate + "_amd64.deb", SHA256: hexDigest(name + candidate),
	}
}

func (r *rig) sharedRows() int {
	n := 0
	for key := range r.rows() {
		if key[0] == keyShared {
			n++
		}
	}
	return n
}

func (r *rig) since(name, installed string) (since time.Time) {
	r.EachScan(func(_ string, _ *api.Inventory, patches []*Patch) {
		for _, p := range patches {
			if p.Name == name && p.Installed == installed {
				since = p.Since
			}
		}
	})
	return since
}

// Inventories come back as they were, and what they have in common is stored once, until no
// agent has it.
func TestInventoriesShareUpdates(t *testing.T) {
	r := fleet(t)
	openssl, bash := sampleUpdate("openssl", "1", "3"), sampleUpdate("bash", "5", "6")
	r.scan("a1", sampleInventory(openssl, bash))
	first := r.now
	r.scan("a2", sampleInventory(bash, openssl))
	require.Equal(t, 3, r.sharedRows(), "two updates and one system")
	for agent, want := range map[string]*api.Inventory{"a1": sampleInventory(openssl, bash), "a2": sampleInventory(bash, openssl)} {
		got, ok := r.Inventory(agent)
		require.True(t, ok)
		require.Equal(t, want, got)
	}
	seen := map[string]*api.Inventory{}
	r.EachInventory(func(id string, inv *api.Inventory) { seen[id] = inv })
	require.Equal(t, map[string]*api.Inventory{"a1": sampleInventory(openssl, bash), "a2": sampleInventory(bash, openssl)}, seen)

	older := openssl
	older.Installed = "0.9"
	r.scan("a3", sampleInventory(older))
	require.Equal(t, first, r.since("openssl", "0.9"), "another version is installed, the candidate is the same")
	require.Equal(t, 4, r.sharedRows())

	// A snapshot and a restart keep all of that, and what is derived from it.
	restored := newRig(t)
	require.NoError(t, restored.Restore(bytes.NewReader(r.snapshot())))
	restored.index, restored.now = r.index, r.now
	for _, x := range []*rig{r, restored} {
		x.scan("a1", sampleInventory(openssl))
		x.scan("a2", sampleInventory())
		require.Equal(t, 3, x.sharedRows(), "nobody lacks bash")
		x.scan("a1", sampleInventory(openssl, bash))
		require.Equal(t, x.now, x.since("bash", "5"), "it was not known any more")
		require.Equal(t, first, x.since("openssl", "1"))
		x.must(RevokeAgent{ID: "a1"}, RevokeAgent{ID: "a3"})
		_, ok := x.Inventory("a1")
		require.False(t, ok)
		require.Equal(t, 1, x.sharedRows(), "the system of a2")
	}
	require.Equal(t, r.hash(), restored.hash())
}

// An entry names what the state has, instead of repeating it, and has the same effect.
func TestAbbreviatedInventories(t *testing.T) {
	whole, short := fleet(t), fleet(t)
	var updates []api.PackageUpdate
	for i := range 150 {
		updates = append(updates, sampleUpdate(fmt.Sprintf("p%d", i), "1", "2"))
	}
	for _, r := range []*rig{whole, short} {
		r.scan("a1", sampleInventory(updates...))
		r.must(CreateRollout{ID: "s1", Kind: api.KindScan, Selector: api.Selector{All: true}}, lease("a2", "s1:a2"), lease("a3", "s1:a3"))
	}
	done := says("done", "s1:a2", api.StateSucceeded)
	done.Inventory = sampleInventory(append(updates[5:], sampleUpdate("new", "1", "2"))...)
	abbreviated := short.AbbreviateReports("a2", []api.Report{done})
	entry, err := EncodeEntry(TypeReports, epoch, Reports{Agents: []AgentReports{abbreviated}})
	require.NoError(t, err)
	require.Less(t, len(entry), 1000)
	require.Len(t, done.Inventory.Updates, 146, "the caller's report is unchanged")
	whole.must(report("a2", done))
	short.must(Reports{Agents: []AgentReports{abbreviated}})
	require.Equal(t, whole.hash(), short.hash())
	got, _ := short.Inventory("a2")
	require.Equal(t, done.Inventory, got)

	// Meanwhile nobody may lack an update any more.
	done.CommandID = "s1:a3"
	late := short.AbbreviateReports("a3", []api.Report{done})
	short.scan("a1", sampleInventory())
	short.scan("a2", sampleInventory())
	short.refuses(api.CodeStale, Reports{Agents: []AgentReports{late}})
	short.must(report("a3", done))
	got, _ = short.Inventory("a3")
	require.Equal(t, done.Inventory, got)
}

// The largest inventory that Trim leaves fits into an entry.
func TestLargestInventoryFits(t *testing.T) {
	long := strings.Repeat("x", 1000)
	inv := &api.Inventory{
		OS: api.OSFacts{ID: long, Version: long, Name: long, Kernel: long, Arch: long}, Manager: long, Problem: long, Reboot: long,
	}
	for i := range 2000 {
		name := fmt.Sprintf("%d%s", i, long)
		inv.Artifacts = append(inv.Artifacts, api.Installed{Name: name, Version: long, SHA256: long, Previous: long})
		inv.Sources, inv.Services = append(inv.Sources, name), append(inv.Services, name)
		inv.Indexes = append(inv.Indexes, api.PackageIndex{URL: name[:250], Lists: []string{long, long, long, long}})
		inv.Updates = append(inv.Updates, api.PackageUpdate{Name: name, Installed: long, Candidate: long, Arch: long, URL: name[:500], SHA256: hexDigest(name)})
	}
	done := says("i1", "r1:a1", api.StateSucceeded)
	done.Inventory = inv.Trim()
	require.Greater(t, len(done.Inventory.Updates), 100)
	entry, err := EncodeEntry(TypeReports, epoch, report("a1", done))
	require.NoError(t, err)
	require.Less(t, len(entry), MaxEntry)
}

// A hundred thousand machines must fit into the state: each has few bytes of its own.
func TestInventoriesAreCompact(t *testing.T) {
	tier.Computes(t)
	const agents, pending, packages = 800, 150, 600 // of 10,000 agents each needs less
	r := newRig(t)
	r.must(token("t1", api.TokenAgent, agents, nil))
	for i := range agents {
		r.must(enrol(agentName(i), "eu", "t1", nil))
	}
	r.must(CreateRollout{ID: "s1", Kind: api.KindScan, Selector: api.Selector{All: true}})
	size := func() int {
		n := 0
		for key, value := range r.rows() {
			if key[0] == keyInventory || key[0] == keyShared {
				n += len(key) + len(value)
			}
		}
		return n
	}
	require.Zero(t, size())
	for i := range agents {
		inv := sampleInventory()
		for p := range packages { // each machine has another quarter of the packages
			if (p*7+i*13)%(packages/pending) == 0 {
				u := sampleUpdate(fmt.Sprintf("package-%d", p), fmt.Sprintf("1.%d", i%3), "2.0-1+deb12u1")
				u.Security = p%5 == 0
				inv.Updates = append(inv.Updates, u)
			}
		}
		require.Len(t, inv.Updates, pending)
		done := says("d", "s1:"+agentName(i), api.StateSucceeded)
		done.Inventory = inv
		r.must(lease(agentName(i), "s1:"+agentName(i)), report(agentName(i), done))
	}
	each := size() / agents
	t.Logf("%d bytes for each agent, %d shared rows", each, r.sharedRows())
	require.Less(t, each, 1000)

	start, updates := time.Now(), 0
	r.EachScan(func(_ string, _ *api.Inventory, patches []*Patch) { updates += len(patches) })
	t.Logf("all %d updates in %s", updates, time.Since(start))
	require.Equal(t, agents*pending, updates)
}

// TestInventoriesShareImages stores the images of machines once.
func TestInventoriesShareImages(t *testing.T) {
	with := sampleInventory()
	with.Images = []api.MachineImage{{Name: "docker.io/library/debian:12", Digest: "sha256:" + hexDigest("debian")}}
	r := fleet(t)
	r.scan("a1", with)
	r.scan("a2", with)
	require.Equal(t, 2, r.sharedRows(), "one system and one set of images")
	for _, agent := range []string{"a1", "a2"} {
		got, _ := r.Inventory(agent)
		require.Equal(t, with, got)
	}
	r.scan("a1", sampleInventory())
	r.scan("a2", sampleInventory())
	require.Equal(t, 1, r.sharedRows())
}
