//go:build linux

package scale

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// TestManySites lists sites of five machines with an allowance, at the node that they poll and at another one.
// It allows a second for the answer.
func TestManySites(t *testing.T) {
	tier.Release(t, "runs thousands of agents")
	const count = 2000
	m := harness.NewMesh(t)
	nodes := m.Cluster()
	m.Run("settings", "set", "poll.idle=1m", "poll.budget=5000", "poll.connections=1000", "enrol.budget=5000", "site.monthly_limit=2GB")
	f := startFleet(m, fleetRun{agents: 5 * count, interval: time.Minute}, nodes["n2"], "--site-size", "5", "--region", "us")
	f.enrolled()
	f.line() // every agent has polled once

	for _, id := range []string{"n2", "n3"} {
		list := []string{"sites", "--server", nodes[id].Runtime.API}
		var sites []api.Site
		m.Eventually("every site is online and has a bill", func() bool {
			sites = nil
			m.RunJSON(&sites, list...)
			return len(sites) == count && !slices.ContainsFunc(sites, func(s api.Site) bool { return s.Online != 5 || s.Uncounted > 0 || s.Bill.Total == 0 })
		})
		var took []time.Duration
		for range 5 {
			began := time.Now()
			table := m.Run(list...)
			took = append(took, time.Since(began).Round(time.Millisecond))
			require.Equal(t, count, strings.Count(table, "% of 2 GB"))
		}
		t.Logf("%s lists %d sites in %v", id, count, took)
		if slices.Max(took) >= time.Second {
			t.Errorf("%s takes more than a second", id)
		}
	}
}
