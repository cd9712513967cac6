//go:build linux

package images

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/agent/fetch/images"
	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

// TestImagesBehindOneLink measures how long the machines of one site need for the same image:
// each from the registry, by a registry that is a cache, and through the mesh.
func TestImagesBehindOneLink(t *testing.T) {
	if !row.Recording() {
		t.Skip("make bench measures it")
	}
	const machines = 8
	m := harness.NewWideMeshOf(t, []string{"eu"}, machines, nil)
	host, err := m.WAN.Host(netlab.Link{})
	require.NoError(t, err)
	r := harness.NewImageRegistry(t, host, host.IP+":5000", "")
	near, err := m.Cables["eu"].Host(netlab.Link{Up: 200_000_000, Down: 200_000_000})
	require.NoError(t, err)
	cache := harness.NewImageRegistry(t, near, near.IP+":5000", "http://"+r.Host)
	m.Run("mirror", "origins", "--allow", r.Host)
	m.Run("settings", "set", "poll.idle=2s")

	clients := map[string]harness.ImageClient{}
	for _, id := range m.Agents["eu"] {
		clients[id] = harness.NewImageClient(t, m.Hosts[id], m.Path(id), images.DefaultAddress, r.Host)
		m.AwaitEngineAddress(m.Hosts[id], images.DefaultAddress)
	}
	const size = 20_000_000
	measure := func(name, tag, from string) {
		t.Helper()
		r.Push("app:"+tag, size*6/10, size*3/10, size/10)
		var g errgroup.Group
		before, began := m.Traffic(), time.Now()
		for _, c := range clients {
			if from != "" {
				c.Conf = harness.PlainHTTP(t, from)
			}
			registry := r.Host
			if from != "" {
				registry = from
			}
			g.Go(func() error { return c.Pull(t.Context(), registry+"/app:"+tag) })
		}
		require.NoError(t, g.Wait())
		took := time.Since(began).Seconds()
		copies := float64(m.Traffic().In["eu"]-before.In["eu"]) / (float64(size) * harness.Framing)
		harness.LeaveRow(t, name+": time", took, "s", "")
		harness.LeaveRow(t, name+": copies over the WAN", copies, "", "")
	}
	measure("through the mesh", "1", "")
	measure("by a registry as cache", "2", cache.Host)
	measure("each machine from the registry", "3", r.Host)
}
