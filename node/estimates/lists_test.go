package estimates

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/replica/replicatest"
)

func TestOnlyLackingListsCount(t *testing.T) {
	const suite = "http://deb.example.org/dists/stable/"
	file := func(name string, size int64) api.Content {
		return api.Content{SHA256: name, Size: size, Origins: []string{suite + name}}
	}
	set := &api.PatchSet{Frozen: time.Now(), Indexes: []api.FrozenIndex{{
		Content: file("InRelease", 1500), Lists: []api.Content{file("main/binary-amd64/Packages.xz", 9*mb), file("main/binary-arm64/Packages.xz", 6*mb)},
	}}}
	changed := time.Now().Add(-time.Hour)
	before, after := changed.Add(-time.Minute), changed.Add(time.Minute)
	amd64 := []api.PackageIndex{{URL: suite + "InRelease", Lists: []string{"main/binary-amd64/Packages"}}}
	r := replicatest.New(t)
	r.Scan("current", api.Inventory{Manager: "apt", Indexes: amd64, Refreshed: after})
	r.Scan("behind", api.Inventory{Manager: "apt", Indexes: amd64, Refreshed: before})
	r.Scan("without", api.Inventory{Manager: "apt", Indexes: amd64})
	r.Scan("no-deltas", api.Inventory{Manager: "dnf", Indexes: amd64, Refreshed: before})
	r.Scan("elsewhere", api.Inventory{Manager: "apt", Indexes: []api.PackageIndex{{URL: "http://other.example.org/InRelease"}}})
	for agent, files := range map[string]float64{"current": 0, "elsewhere": 0, "behind": 0.3 * mb, "without": 9 * mb, "no-deltas": 9 * mb, "unscanned": 15 * mb} {
		all := fleet{agent: with("")}
		all.needLists(set, r.State().EachScan, func(string) time.Time { return changed })
		require.InEpsilon(t, setTalk+1.08*files, all.in(api.Site{Rate: 1e9}, install()).Bytes, 0.05, agent)
	}
}
