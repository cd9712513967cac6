//go:build linux

package packages

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// TestUpgradeByTheMesh upgrades all machines of two regions at once, from a package source
// behind the regions' WAN cables; then again while a node and an agent are killed, a peer
// serves wrong bytes and the indexes change.
func TestUpgradeByTheMesh(t *testing.T) {
	t.Parallel()
	machines := tier.Size(0, 3, 4)
	regions := []string{"eu", "us"}
	m := harness.NewWideMeshOf(t, regions, machines, nil)
	origin, err := m.WAN.Host(netlab.Link{})
	require.NoError(t, err)
	ln := harness.Listen(t, origin, origin.IP+":8080")
	s := harness.NewAptSource(t, ln)
	sizes := map[string]int{}
	for i := range 4 {
		sizes[fmt.Sprintf("large%d", i)] = (2 + i) << 20
	}
	for i := range 6 {
		sizes[fmt.Sprintf("small%d", i)] = (20 + 10*i) << 10
	}
	const down = api.Rate(60_000_000)
	m.Run("mirror", "origins", "--allow", s.Host)
	m.Run("settings", "set", "poll.idle=2s", "agent.download_limit="+down.String())

	names := slices.Sorted(maps.Keys(sizes))
	roots := map[string]harness.AptRoot{}
	for _, region := range regions {
		for _, id := range m.Agents[region] {
			roots[id] = harness.NewAptRoot(t, m.Hosts[id], s, m.Bin+" apt-method --socket "+m.Path(id, "mirror", "socket")+" http", names)
		}
	}
	alone := harness.NewAptRoot(t, origin, s, "", names) // uses no mesh
	upgrade := func() {
		t.Helper()
		g, ctx := errgroup.WithContext(t.Context())
		ctx, cancel := context.WithTimeout(ctx, testwait.Patience)
		defer cancel()
		for id, root := range roots {
			g.Go(func() error {
				if err := root.Apt(ctx, "update"); err != nil {
					return fmt.Errorf("%s: %w", id, err)
				}
				if err := root.Apt(ctx, "dist-upgrade"); err != nil {
					return fmt.Errorf("%s: %w", id, err)
				}
				return nil
			})
		}
		require.NoError(t, g.Wait())
		require.NoError(t, alone.Apt(t.Context(), "update"))
		require.NoError(t, alone.Apt(t.Context(), "dist-upgrade"))
	}

	size := s.Publish("2.0", sizes)
	before, began := m.Traffic(), time.Now()
	received := func(id string) int64 {
		in, _, err := m.Hosts[id].Counters()
		require.NoError(t, err)
		return in
	}
	first := map[string]int64{}
	for id := range roots {
		first[id] = received(id)
	}
	upgrade()
	after, took := m.Traffic(), time.Since(began)
	for _, region := range regions {
		copies := float64(after.In[region]-before.In[region]) / (float64(size) * harness.Framing)
		t.Logf("%s: %.3f copies over the WAN in %s", region, copies, took.Round(100*time.Millisecond))
		require.LessOrEqual(t, copies, 1.10, "copies over the WAN of %s", region)
	}
	for id, root := range roots {
		require.Equal(t, alone.Installed(t), root.Installed(t), id)
		require.LessOrEqual(t, float64(received(id)-first[id]), 1.05*down.BytesPerSecond()*took.Seconds(), "%s exceeds its cap", id)
	}
	m.Eventually("all agents report that peers gave more than the nodes", func() bool {
		var nodes []api.MirrorNode
		m.RunJSON(&nodes, "mirror")
		var sum api.MirrorUsage
		for _, n := range nodes {
			sum.Add(n.Agents)
		}
		if sum.Contents < int64(len(sizes)*machines*len(regions)) {
			return false
		}
		t.Logf("%d contents; from peers %s, from nodes %s", sum.Contents, api.Bytes(sum.FromPeers), api.Bytes(sum.FromNodes))
		return sum.FromPeers > sum.FromNodes
	})

	// One agent has the largest package already, and its disk returns wrong bytes.
	next := map[string]int{"large1": sizes["large1"], "large3": sizes["large3"], "small1": 10, "small2": 10}
	s.Publish("3.0", next)
	bad := m.Agents["eu"][0]
	require.NoError(t, roots[bad].Apt(t.Context(), "update"))
	require.NoError(t, roots[bad].Apt(t.Context(), "--download-only", "install", "large3"))
	spoil(t, m.Path(bad), int64(sizes["large3"]))
	faults := make(chan struct{})
	go func() {
		defer close(faults)
		for len(s.Requests("large1", "3.0")) == 0 && t.Context().Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		m.Nodes["us"].Kill()
		m.Procs[m.Agents["eu"][1]].Kill()
		s.Publish("4.0", map[string]int{"small0": 10})
	}()
	upgrade()
	<-faults
	for id, root := range roots {
		installed := root.Installed(t)
		for name := range next {
			require.Contains(t, installed, name+"\t3.0\n", id)
		}
	}
}

// spoil overwrites the largest payload in an agent's swarm.
func spoil(t *testing.T, dataDir string, atLeast int64) {
	t.Helper()
	found := false
	require.NoError(t, filepath.WalkDir(filepath.Join(dataDir, "swarm"), func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err != nil || info.Size() < atLeast {
			return err
		}
		found = true
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		for at := int64(0); at < info.Size(); at += 64 << 10 {
			if _, err := f.WriteAt([]byte("wrong"), at); err != nil {
				return err
			}
		}
		return nil
	}))
	require.True(t, found, "the agent has the payload")
}
