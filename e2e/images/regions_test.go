//go:build linux

package images

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/agent/fetch/images"
	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// TestImagesByTheMesh pulls an image on all machines of two regions at once, from a registry
// behind the regions' WAN cables; then another one while an agent is killed.
func TestImagesByTheMesh(t *testing.T) {
	t.Parallel()
	machines := tier.Size(0, 3, 4)
	regions := []string{"eu", "us"}
	m := harness.NewWideMeshOf(t, regions, machines, nil)
	host, err := m.WAN.Host(netlab.Link{})
	require.NoError(t, err)
	r := harness.NewImageRegistry(t, host, host.IP+":5000", "")
	const down = api.Rate(60_000_000)
	m.Run("mirror", "origins", "--allow", r.Host)
	m.Run("settings", "set", "poll.idle=2s", "agent.download_limit="+down.String())
	clients := map[string]harness.ImageClient{}
	for _, region := range regions {
		for _, id := range m.Agents[region] {
			clients[id] = harness.NewImageClient(t, m.Hosts[id], m.Path(id), images.DefaultAddress, r.Host)
		}
	}
	for id := range clients {
		m.AwaitEngineAddress(m.Hosts[id], images.DefaultAddress)
	}
	tries := func(ref string, layers []string) map[string]int {
		t.Helper()
		got := map[string]int{}
		counts := make(chan string, 100)
		g, ctx := errgroup.WithContext(t.Context())
		ctx, cancel := context.WithTimeout(ctx, 2*testwait.Patience)
		defer cancel()
		for id, c := range clients {
			g.Go(func() error {
				var err error
				for range 3 {
					counts <- id
					if err = c.Pull(ctx, r.Host+"/"+ref); err == nil {
						break
					}
					t.Logf("%s: %v", id, err)
				}
				return err
			})
		}
		require.NoError(t, g.Wait())
		close(counts)
		for id := range counts {
			got[id]++
		}
		for id, c := range clients {
			for _, layer := range layers {
				require.True(t, c.Has(layer), "%s has all layers", id)
			}
		}
		return got
	}

	size := tier.Size(0, 10_000_000, 20_000_000)
	_, layers := r.Push("app:1", size*6/10, size*3/10, size/10-100_000, 100_000)
	before, began, first := m.Traffic(), time.Now(), map[string]int64{}
	received := func(id string) int64 {
		in, _, err := m.Hosts[id].Counters()
		require.NoError(t, err)
		return in
	}
	for id := range clients {
		first[id] = received(id)
	}
	for id, n := range tries("app:1", layers) {
		require.Equal(t, 1, n, "%s pulls the image at the first try", id)
	}
	after, took := m.Traffic(), time.Since(began)
	for _, region := range regions {
		copies := float64(after.In[region]-before.In[region]) / (float64(size) * harness.Framing)
		t.Logf("%s: %.3f copies of %d MB over the WAN in %s", region, copies, size/1_000_000, took.Round(100*time.Millisecond))
		require.LessOrEqual(t, copies, 1.10, "copies over the WAN of %s", region)
	}
	for id := range clients {
		require.LessOrEqual(t, float64(received(id)-first[id]), 1.05*down.BytesPerSecond()*took.Seconds(), "%s exceeds its cap", id)
	}

	// An agent is killed in the middle, and starts again.
	_, layers = r.Push("app:2", size/2, size/2)
	victim := m.Agents["eu"][0]
	killed := make(chan error, 1)
	go func() {
		start := received(victim)
		for received(victim) < start+int64(size)/4 && t.Context().Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		m.Procs[victim].Kill()
		m.Procs[victim].Start()
		killed <- nil
	}()
	for id, n := range tries("app:2", layers) {
		allowed := 1
		if id == victim {
			allowed = 2
		}
		require.LessOrEqual(t, n, allowed, fmt.Sprintf("tries of %s", id))
	}
	require.NoError(t, <-killed)
}
