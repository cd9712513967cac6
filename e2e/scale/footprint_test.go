//go:build linux

package scale

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/packaging"
)

// The footprint that small machines can rely on, in bytes of memory that is the
// process's own. Pages of the binary are not: the kernel maps in as much of them
// as its cache happens to hold side by side, and takes them back when it likes.
const (
	idleNode  = 32 << 20
	idleAgent = 16 << 20
)

// TestIdleFootprint: a node and an agent with nothing to do fit a small
// machine, also after an install.
func TestIdleFootprint(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Env = environmentOf(t, packaging.AgentUnit)
	a1 := m.Agent("a1", "eu", n1)
	m.Publish("1.0.0", harness.Random(1, 4<<20))
	m.AwaitIdle(1)
	m.RollOut("--version", "1.0.0", "--to", "all")
	m.Eventually("the node shrinks to its idle size", func() bool { return n1.OwnMemory() < idleNode })
	m.Eventually("the agent shrinks to its idle size", func() bool { return a1.OwnMemory() < idleAgent })
	t.Logf("node %d MiB, agent %d MiB", n1.OwnMemory()>>20, a1.OwnMemory()>>20)
	require.NoError(t, row.Add("idle node, without its binary", float64(n1.OwnMemory()>>20), "MiB", ""))
	require.NoError(t, row.Add("idle agent, without its binary", float64(a1.OwnMemory()>>20), "MiB", ""))
}

// environmentOf returns the variables that a systemd unit of the package sets.
func environmentOf(t *testing.T, name string) (env []string) {
	t.Helper()
	unit, err := packaging.Unit(name, "redflag")
	require.NoError(t, err)
	for line := range strings.Lines(unit) {
		if variables, ok := strings.CutPrefix(line, "Environment="); ok {
			env = append(env, strings.Fields(variables)...)
		}
	}
	return env
}
