//go:build linux

package network

import (
	"crypto/rand"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// TestOneCopyCrossesTheWAN publishes in one region of three, and looks at what
// the cables of the others carry; then again, with a node killed halfway, and
// with a node killed as soon as it has the whole payload, which then either returns or stays down. Only the long form
// has these two cases, because the region waits half a minute for its node.
func TestOneCopyCrossesTheWAN(t *testing.T) {
	t.Parallel()
	const agentsPerRegion = 3
	m := harness.NewWideMesh(t, agentsPerRegion, nil)
	// The nodes' own talk is counted too: it must not be that of a busy second.
	m.Run("settings", "set", "poll.idle=2s", "poll.pending=2s", "poll.downloading=2s", "poll.installing=2s",
		"publish.deltas=0", "publish.zstd_level=0") // random bytes do not shrink
	const size = 20 << 20
	bring := func(version string, meanwhile func(before harness.Traffic, published <-chan struct{}), steered func()) map[string]float64 {
		payload := make([]byte, size)
		_, _ = rand.Read(payload)
		before, began := m.Traffic(), time.Now()
		// The nodes fetch from the moment the payload is published.
		published := make(chan struct{})
		go func() {
			defer close(published)
			m.Publish(version, payload)
		}()
		meanwhile(before, published)
		<-published
		var r harness.Rollout
		m.RunJSON(&r, harness.AllAtOnce("rollout", "create", "app", "--version", version, "--to", "all")...)
		steered()
		r = m.AwaitRollout(r.ID)
		require.Equal(t, 3*agentsPerRegion, r.Counts["succeeded"], "%+v", r.Counts)
		m.RequireInstalled(payload)
		after, copies := m.Traffic(), map[string]float64{}
		for region := range m.Nodes {
			wire := float64(after.In[region]-before.In[region]) / size
			given := float64(after.Out[region]-before.Out[region]) / size
			copies[region] = (wire - harness.Acked*given) / harness.Framing
			t.Logf("version %s: region %s took %.3f payloads over its WAN, %.3f with frames, in %.1f s",
				version, region, copies[region], wire, time.Since(began).Seconds())
		}
		return copies
	}

	nothing := func() {}
	copies := bring("1.0.0", func(harness.Traffic, <-chan struct{}) {}, nothing)
	require.Less(t, copies["eu"], 0.1, "the payload was there")
	require.NoError(t, row.Check("copies into the region with the most", max(copies["us"], copies["ap"]), "", "≤ 1.05"))

	copies = bring("2.0.0", func(before harness.Traffic, _ <-chan struct{}) {
		m.Eventually("a good part of the payload is in the region", func() bool {
			return m.Traffic().In["us"]-before.In["us"] > size/4
		})
		m.Nodes["us"].Kill()
		require.Less(t, m.Traffic().In["us"]-before.In["us"], int64(size), "it is killed before it has the whole")
		time.Sleep(2 * time.Second) // how long a machine takes to start
		m.Nodes["us"].Start()
	}, nothing)
	// A node that comes back goes on where it was.
	require.NoError(t, row.Check("copies, its node killed while it fetches", copies["us"], "", "≤ 1.3"))
	// Only what was under way from the killed node comes twice.
	require.NoError(t, row.Check("copies into the third region meanwhile", copies["ap"], "", "≤ 1.1"))

	if !tier.Long() {
		return
	}
	// The payload is in the region when its node is killed, and comes back with
	// it. Until then the agents find nobody but nodes of other regions.
	var killed time.Time
	killWhenWhole := func(_ harness.Traffic, published <-chan struct{}) {
		<-published // every region has it
		killed = time.Now()
		m.Nodes["us"].Kill()
	}
	goal := "≤ 1.3"
	copies = bring("3.0.0", killWhenWhole, func() {
		time.Sleep(10 * time.Second) // the agents look for it elsewhere
		if time.Since(killed) > 20*time.Second && !row.Recording() {
			goal = "≤ 2.3" // on a slow machine they have waited for it long enough, and one crosses
		}
		m.Nodes["us"].Start()
	})
	// No agent fetches for itself while the region waits for its node.
	require.NoError(t, row.Check("copies, its node killed when it has the whole", copies["us"], "", goal))

	copies = bring("4.0.0", killWhenWhole, nothing)
	// The copy that is lost with its node is fetched once again, by one agent.
	require.NoError(t, row.Check("copies, its node lost when it has the whole", copies["us"], "", "≤ 2.3"))
}
