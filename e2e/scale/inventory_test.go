//go:build linux

package scale

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// TestInventoryOfAFleet asks which machines have xz 5.6.1, after the agents and their node are gone. It asks a node that
// has joined since. REDFLAG_INVENTORY sets the number of agents for a measurement.
func TestInventoryOfAFleet(t *testing.T) {
	t.Parallel()
	agents, err := strconv.Atoi(os.Getenv("REDFLAG_INVENTORY"))
	measured := err == nil
	if !measured {
		agents = 200
	}
	m := harness.NewMesh(t)
	nodes := m.Cluster()
	m.Run("settings", "set", "poll.idle=1m", "poll.budget=5000", "poll.connections=1000", "enrol.budget=5000")
	f := startFleet(m, fleetRun{agents: agents, interval: time.Minute}, nodes["n2"], "--packages", "600", "--region", "us")
	t.Logf("%d agents enrolled and reported in %.0f s", agents, f.enrolled())
	memory := f.windows(time.Second).MaxRSS
	var took time.Duration
	complete := func(node *harness.Proc) {
		m.Eventually("the inventory is complete", func() bool {
			began := time.Now()
			out, _, _ := m.Try("packages", "--name", "xz-utils", "--version", "5.6.1", "--server", node.Runtime.API)
			took = time.Since(began)
			return strings.Contains(out, fmt.Sprintf("Found on %d of %d machines.", (agents+99)/100, agents))
		})
	}
	complete(nodes["n2"])
	answer := took
	all := m.Run("packages", "--json", "--server", nodes["n2"].Runtime.API)
	f.stop()
	complete(nodes["n3"])
	nodes["n2"].Kill()
	require.NoError(t, os.RemoveAll(m.Path("n2")))

	n4 := m.Node("n4", "us", "--join", m.First.Runtime.Mesh, "--token", m.Run("token", "create", "--kind", "node"))
	complete(n4)
	require.Equal(t, all, m.Run("packages", "--json", "--server", n4.Runtime.API))
	n4.Stop()
	file, err := os.Stat(filepath.Join(m.Path("n4"), "observed.db"))
	require.NoError(t, err)
	each := file.Size() / int64(agents)
	t.Logf("answer in %s, %d bytes a machine, node memory at most %d MiB", answer, each, memory>>20)
	if measured {
		require.Less(t, answer, time.Second)
		require.Less(t, each, int64(1000))
		require.Less(t, memory, int64(1500<<20))
	}
}
