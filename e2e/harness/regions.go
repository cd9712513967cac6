//go:build linux

package harness

import (
	"bytes"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"redflag/api"
	"redflag/internal/testing/netlab"
)

const (
	// wanRate is the cable of a region, each way.
	wanRate = api.Rate(20_000_000)
	// Framing is the number of bytes on the wire per payload byte, with full segments.
	Framing = 1514.0 / 1448
	// Acked is the return traffic per byte sent: one acknowledgement for two
	// full segments.
	Acked = 66.0 / (2 * 1514)
)

// WideMesh is a mesh of three regions, each behind a WAN cable of its own.
type WideMesh struct {
	*Mesh
	WAN    *netlab.Switch
	Cables map[string]*netlab.Switch // by region
	Hosts  map[string]*netlab.Host   // nodes by region, agents by id
	Nodes  map[string]*Proc          // by region
	Agents map[string][]string       // ids by region
	Procs  map[string]*Proc          // agents by id
}

// NewWideMesh starts a node and some agents in each of three regions. Each member listed in
// small gets a disk of its own, of the given size in bytes.
func NewWideMesh(t *testing.T, agentsPerRegion int, small map[string]int) *WideMesh {
	t.Helper()
	return NewWideMeshOf(t, []string{"eu", "us", "ap"}, agentsPerRegion, small)
}

// NewWideMeshOf is NewWideMesh with other regions.
func NewWideMeshOf(t *testing.T, regions []string, agentsPerRegion int, small map[string]int) *WideMesh {
	t.Helper()
	lab := NewLab(t)
	m := &WideMesh{
		Mesh: NewMesh(t), Cables: map[string]*netlab.Switch{}, Hosts: map[string]*netlab.Host{},
		Nodes: map[string]*Proc{}, Agents: map[string][]string{}, Procs: map[string]*Proc{},
	}
	for id, size := range small {
		m.SmallDisk(id, size)
	}
	wan, err := lab.Switch(nil, netlab.Link{})
	require.NoError(t, err)
	m.WAN = wan
	lan := netlab.Link{Up: 200_000_000, Down: 200_000_000}
	for i, region := range regions {
		m.Cables[region], err = lab.Switch(wan, netlab.Link{Up: wanRate, Down: wanRate})
		require.NoError(t, err)
		host, err := m.Cables[region].Host(lan)
		require.NoError(t, err)
		m.Host, m.Hosts[region] = host, host
		args := []string{"--mesh-listen", host.IP + ":7000"}
		if i == 0 {
			m.Operator = host
		} else {
			args = append(args, "--join", m.First.Runtime.Mesh, "--token", m.Run("token", "create", "--kind", "node"))
		}
		m.Nodes[region] = m.Node(fmt.Sprintf("n%d", i+1), region, args...)
		if i == 0 {
			m.FoundBy(m.Nodes[region])
		}
	}
	token := m.Run("token", "create", "--seats", fmt.Sprint(len(regions)*agentsPerRegion))
	for _, region := range regions {
		for i := range agentsPerRegion {
			host, err := m.Cables[region].Host(lan)
			require.NoError(t, err)
			id := fmt.Sprintf("%s-agent-%d", region, i+1)
			m.Host, m.Hosts[id] = host, host
			m.Agents[region] = append(m.Agents[region], id)
			m.Procs[id] = m.Start(id, "agent", "--id", id, "--region", region, "--data-dir", m.Path(id),
				"--node", m.Nodes[region].Runtime.Mesh, "--swarm-listen", host.IP+":7001", "--token", token)
		}
	}
	m.Eventually("all agents poll", func() bool {
		var agents []struct{ Presence *struct{} }
		m.RunJSON(&agents, "agents")
		polling := 0
		for _, a := range agents {
			if a.Presence != nil {
				polling++
			}
		}
		return polling == len(regions)*agentsPerRegion
	})
	return m
}

// SmallDisk makes the data directory of a process a file system of its own.
func (m *Mesh) SmallDisk(id string, size int) {
	m.T.Helper()
	require.NoError(m.T, os.MkdirAll(m.Path(id), 0o700))
	require.NoError(m.T, unix.Mount("tmpfs", m.Path(id), "tmpfs", 0, fmt.Sprintf("size=%d", size)))
	m.T.Cleanup(func() { require.NoError(m.T, unix.Unmount(m.Path(id), unix.MNT_DETACH)) })
}

// Traffic is what has crossed each region's WAN cable so far, in bytes.
type Traffic struct{ In, Out map[string]int64 }

// Traffic reads the counters of all cables.
func (m *WideMesh) Traffic() Traffic {
	m.T.Helper()
	got := Traffic{map[string]int64{}, map[string]int64{}}
	for region, cable := range m.Cables {
		in, out, err := cable.Counters()
		require.NoError(m.T, err)
		got.In[region], got.Out[region] = in, out
	}
	return got
}

// RequireInstalled requires that every agent has installed this payload of "app".
func (m *WideMesh) RequireInstalled(want []byte) {
	m.T.Helper()
	for _, agents := range m.Agents {
		for _, id := range agents {
			require.True(m.T, bytes.Equal([]byte(m.Installed(id)), want), "every agent has the published bytes")
		}
	}
}
