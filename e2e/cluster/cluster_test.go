package cluster

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/testport"
)

// TestLeaderComesBackElsewhere: the leader is killed; the others elect another
// one and take writes; the killed one comes back under another address and
// catches up.
func TestLeaderComesBackElsewhere(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	procs := m.Cluster()
	id, others := m.Leader(procs["n1"])
	leader, other := procs[id], procs[others[0]]
	old := leader.Runtime.Mesh
	leader.Kill()
	m.Retry("the others take a write", "settings", "set", "poll.idle=7s", "--server", other.Runtime.API)

	leader.Args = append(leader.Args, "--mesh-listen", "127.0.0.1:0", "--api-listen", "127.0.0.1:0")
	leader.Start()
	m.Eventually("it is back under its new address", func() bool {
		return harness.ReadJSON(m.Path(leader.ID, "runtime.json"), &leader.Runtime) == nil && leader.Runtime.Mesh != old
	})
	m.Eventually("it votes again and has caught up", func() bool {
		out, _, err := m.Try("settings", "--server", leader.Runtime.API)
		return err == nil && m.Voters(other) == 3 && strings.Contains(out, "7s*")
	})
	for _, p := range procs {
		require.Zero(t, p.Stop(), "%s stops cleanly", p.ID)
	}
}

// TestAllNodesMove: all voters come back at other addresses, as after a change of the network.
// --join names the new ones.
func TestAllNodesMove(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	procs := m.Cluster()
	var join []string
	addrs := map[string]string{}
	for id, p := range procs {
		p.Kill()
		addrs[id] = testport.Addr(t)
		join = append(join, "--join", addrs[id])
	}
	for id, p := range procs {
		p.Args = append([]string{"node", "--id", id, "--region", regionOf(p.Args), "--data-dir", m.Path(id), "--mesh-listen", addrs[id], "--api-listen", "127.0.0.1:0"}, join...)
		require.NoError(t, os.Remove(m.Path(id, "runtime.json")))
		p.Start()
	}
	for id, p := range procs {
		m.Eventually(id+" starts", func() bool { return harness.ReadJSON(m.Path(id, "runtime.json"), &p.Runtime) == nil })
	}
	m.Retry("the cluster takes a write", "settings", "set", "poll.idle=7s", "--server", procs["n2"].Runtime.API)
}

func regionOf(args []string) string { return args[slices.Index(args, "--region")+1] }
