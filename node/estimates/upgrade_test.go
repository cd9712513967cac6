package estimates

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/replica/replicatest"
)

func TestUpgradeCostsWhatItsKindHasPlanned(t *testing.T) {
	const dists = "http://deb.example.org/dists/"
	content := func(name string, size int64) api.Content {
		return api.Content{SHA256: name, Size: size, Origins: []string{dists + "trixie/" + name}}
	}
	set := &api.PatchSet{
		Indexes:  []api.FrozenIndex{{Content: content("InRelease", 1500), Lists: []api.Content{content("main/binary-amd64/Packages.xz", 9*mb)}}},
		Packages: []api.PatchPackage{{Name: "libc6", Content: content("libc6", 10*mb)}, {Name: "firefox", Content: content("firefox", 70*mb)}},
		Upgrade:  &api.ReleaseUpgrade{From: "bookworm", To: "trixie", Plans: map[string]api.PackageBits{"till": {0b01}, "desk": {0b11}}},
	}
	r := replicatest.New(t)
	for agent, version := range map[string]string{"till": "12", "desk": "12", "changed": "12", "upgraded": "13"} {
		r.Scan(agent, api.Inventory{
			Manager: "apt", OS: api.OSFacts{ID: "debian", Version: version}, Fingerprint: agent, Refreshed: time.Now(),
			Indexes: []api.PackageIndex{{URL: dists + "bookworm/InRelease"}},
		})
	}
	for agent, files := range map[string]float64{"till": 19 * mb, "desk": 89 * mb, "changed": 89 * mb, "upgraded": 0} {
		all := fleet{agent: with("")}
		all.needUpgrade(set, r.State().EachScan, func(_, _, _ string) string { return "1" })
		require.Equal(t, agent == "changed", all[agent].unknown, agent)
		require.InEpsilon(t, setTalk+1.08*files, all.in(api.Site{Rate: 1e9}, install()).Bytes, 0.05, agent)
	}
}
