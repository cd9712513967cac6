package estimates

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/replica/replicatest"
)

func TestAnEarlierAgentPaysForWhatItCannotPair(t *testing.T) {
	const delta, whole = 0.65 * mb, 13.08 * mb
	r := replicatest.New(t)
	r.Scan("old", api.Inventory{Manager: "apt"})
	r.Scan("current", api.Inventory{Manager: "apt"})
	for _, tc := range []struct {
		from, to string
		want     float64
	}{
		{"libssl3", "libssl3t64", whole},
		{"linux-image-6.12.88+deb13-amd64", "linux-image-6.12.90+deb13.1-amd64", whole},
		{"linux-image-6.12.90+deb13.1-amd64", "linux-image-6.12.94+deb13-amd64", whole},
		{"linux-image-6.12.88+deb13-amd64", "linux-image-6.12.94+deb13-amd64", delta},
		{"linux-image-6.1.0-59-amd64", "linux-image-6.1.0-60-amd64", delta},
		{"kernel-core", "kernel-core", delta},
	} {
		set := &api.PatchSet{Packages: []api.PatchPackage{{Name: tc.to, Content: api.Content{SHA256: tc.to, Size: 12 * mb}}}}
		shared := packageFile(&set.Packages[0], "")
		shared.deltas = quick(0.6 * mb)
		old := &machine{selected: true, mixed: true, needs: []*file{shared}}
		current := &machine{selected: true, needs: []*file{shared}}
		bases := oldBases{
			eachScan: r.State().EachScan,
			eachInstalled: func(_ func(string) bool, each func(*api.Package)) {
				each(&api.Package{Name: tc.from})
				each(&api.Package{Name: tc.to}) // on another machine
			},
			installed: func(_, name, _ string) string { return map[string]string{tc.from: "1"}[name] },
		}
		bases.dropUnpaired(fleet{"old": old, "current": current}, set)
		require.InDelta(t, tc.want, fleet{"a": old}.in(api.Site{}, install()).Bytes, 0.01*mb, "%s to %s", tc.from, tc.to)
		require.InDelta(t, delta, fleet{"a": current}.in(api.Site{}, install()).Bytes, 0.01*mb, "%s to %s", tc.from, tc.to)
	}
}
