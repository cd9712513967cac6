//go:build linux

package network

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

// TestOneMachineOfEachSiteAtATime has three sites of three machines, which the nodes know only by their addresses.
// The leader is killed while a machine of each site is in its change, and the install fails in one site.
func TestOneMachineOfEachSiteAtATime(t *testing.T) {
	t.Parallel()
	m := newSiteMesh(t)
	nodes := map[string]*harness.Proc{"n1": m.First}
	for _, id := range []string{"n2", "n3"} {
		nodes[id] = m.Node(id, "eu", "--mesh-listen", strings.TrimSuffix(m.First.Runtime.Mesh, "0")+id[1:], "--join", m.First.Runtime.Mesh, "--token", m.Run("token", "create", "--kind", "node"))
	}
	m.Eventually("all nodes vote", func() bool { return m.Voters(m.First) == 3 })
	const size = 4 << 20
	sites, crossed := []string{"north", "south", "west"}, map[string]func() (float64, float64){}
	for _, site := range sites {
		m.site(site, netlab.Link{Up: 10_000_000, Down: 40_000_000}, 3)
	}

	// Each install notes its begin and its end in the file of its site.
	require.NoError(t, os.Mkdir(m.Path("bundle"), 0o700))
	for name, content := range map[string]string{"data": string(harness.Random(1, size)), "rollback": "#!/bin/sh\n", "install": `#!/bin/sh
id=$(basename "$(realpath "$REDFLAG_STATE_DIR/../../..")"); site=${id%?}; cd ` + m.Dir + `
echo "+$id" >>$site
until test -e go; do sleep 0.1; done
sleep 0.5
echo "-$id" >>$site
test $site != west
`} {
		require.NoError(t, os.WriteFile(m.Path("bundle", name), []byte(content), 0o700))
	}
	m.Run("publish", m.Path("bundle"), "--name", "app", "--version", "1", "--type", "exec")
	for _, site := range sites {
		crossed[site] = m.crossing(site, size)
	}
	m.Run("rollout", "create", "app@1", "--to", "all", "--wave", "100%", "--max-failure-ratio", "100", "--per-site", "1", "--rollout-id", "r1")
	var r api.Rollout
	show := func(via *harness.Proc) {
		r = api.Rollout{}
		if out, _, err := m.Try("rollout", "show", "r1", "--json", "--server", via.Runtime.API); err == nil {
			require.NoError(t, json.Unmarshal([]byte(out), &r))
		}
	}
	steps := func(site string) []string {
		b, _ := os.ReadFile(m.Path(site))
		return strings.Fields(string(b))
	}
	m.Eventually("one machine of each site changes, and the others are ready", func() bool {
		show(m.First)
		return r.Ready == 6 && !slices.ContainsFunc(sites, func(site string) bool { return len(steps(site)) == 0 })
	})
	for _, site := range sites {
		down, _ := crossed[site]()
		t.Logf("%s: %.3f copies", site, down)
		require.LessOrEqual(t, down, mostCopies, site)
	}

	leader, others := m.Leader(m.First)
	nodes[leader].Kill()
	require.NoError(t, os.WriteFile(m.Path("go"), nil, 0o600))
	survivor := nodes[others[0]]
	m.Eventually("two sites finish, and the third stops", func() bool {
		show(survivor)
		return r.Counts[api.StateSucceeded] == 6 && strings.Contains(r.Waiting, "has failed; to go on without it")
	})
	require.Equal(t, []int{1, 2}, []int{r.Failures(), r.Ready})
	for site, changes := range map[string]int{"north": 3, "south": 3, "west": 1} {
		got := steps(site)
		require.Len(t, got, 2*changes, site)
		for pair := range slices.Chunk(got, 2) {
			require.Equal(t, pair[0][1:], pair[1][1:], "two machines at a time: %v", got)
		}
		down, _ := crossed[site]()
		require.Less(t, down, 1.5, "%s has downloaded again after its wait", site)
	}
}
