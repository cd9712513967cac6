//go:build linux

package patching

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/base/telemetry"
	"redflag/internal/testing/tier"
)

// TestListsCrossToASiteOnce scans three machines of one site that have no lists, one after another as
// their schedules do. Then the list changes, at last beyond the site's allowance.
func TestListsCrossToASiteOnce(t *testing.T) {
	tier.Release(t, "scans three machines again and again")
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t) // the counters of a shared node would include other tests
	m.Found()
	var site []*harness.PrivateRoot
	for range 3 {
		site = append(site, harness.NewPrivateRootOf(m))
	}
	s := harness.NewPatchSource(t, site[0])
	s.Release("1.0", harness.Deb{Name: "shop", Fields: filler(15_000)}) // compressed, about as much as the list of Debian's security source
	for _, r := range site {
		s.Use(r)
		r.Must(`echo 'Acquire::GzipIndexes "false";' > /etc/apt/apt.conf.d/zz-plain-lists`) // as outside containers
		m.Run("agents", "label", r.Agent, "site=shop")
		time.Sleep(time.Second) // an agent asks its node about new neighbours once a second at most
		r.Scan()
	}
	var list api.PatchList
	m.RunJSON(&list, "patches")
	require.Equal(t, []int{len(site), 0}, []int{list.Scanned, list.Unknown})
	require.Equal(t, []string{"redflag"}, s.ListRequests())
	site[0].Must("cd /var/lib/redflag-agent/lists && test -e refreshed && ! test -e failing")
	var nodes []api.MirrorNode
	m.Eventually("all agents report their list", func() bool {
		m.RunJSON(&nodes, "mirror")
		return nodes[0].Agents.Contents == int64(len(site))
	})
	used := nodes[0].Agents
	copies := float64(len(site)) * float64(used.FromNodes) / float64(used.FromNodes+used.FromPeers)
	t.Logf("%.2f copies: %s from the node, %s from neighbours", copies, api.Bytes(used.FromNodes), api.Bytes(used.FromPeers))
	require.LessOrEqual(t, copies, 1.1)

	t.Log("a changed list is one delta for the site")
	s.Release("1.0", harness.Deb{Name: "till"})
	for _, r := range site {
		r.Scan()
		r.Must("/usr/lib/apt/apt-helper cat-file /var/lib/redflag-agent/lists/lists/*Packages* | grep 'Package: till'")
		r.Must("find /var/lib/redflag-agent/lists/lists -name '*_Packages' -links 2 | grep .") // written once, for apt and the mirror
	}
	deltas := 0
	for _, r := range site {
		log := r.Read("/var/log/agent.log")
		deltas += strings.Count(log, `"from":"delta"`)
		require.NotContains(t, log, telemetry.MessageWholeFile)
	}
	require.Equal(t, 1, deltas)
	require.Equal(t, []string{"redflag", "redflag"}, s.ListRequests())

	t.Log("a list that is held back is no good news")
	m.Run("settings", "set", "site.monthly_limit=1MB", "--label", "site=shop")
	s.Release("2.0", harness.Deb{Name: "shop", Fields: filler(35_000)}, harness.Deb{Name: "till", Fields: filler(35_000)})
	site[0].Scan()
	const held = "lists held back"
	require.Regexp(t, "(?s)"+held+".*the data cap of site shop", m.Run("compliance"))
	m.Eventually("there is an event", func() bool { return strings.Contains(m.Run("events"), held) })
	m.Finish("rollout", "create", "--kind", "scan", "--to", "agent:"+site[0].Agent, "--urgent")
	require.NotContains(t, m.Run("compliance"), held)

	s.Sh("rm -r www/dists")
	site[0].Must("rm /var/lib/redflag-agent/lists/lists/*stable*")
	_, _, _ = m.Try("rollout", "create", "--kind", "scan", "--to", "agent:"+site[0].Agent, "--no-retry", "--watch")
	site[0].Must("test -e /var/lib/redflag-agent/lists/failing")
}

// filler returns fields of a package that take 17 bytes for each line in a compressed list.
func filler(lines int) string {
	var b strings.Builder
	for i := range lines {
		if i%1000 == 0 {
			fmt.Fprintf(&b, "Filler-%d:\n", i)
		}
		fmt.Fprintln(&b, "", rand.Text())
	}
	return b.String()
}
