//go:build linux

package scale

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// peakOfAgent bounds what an agent may ever hold of a payload of any size, and
// peakOfNode the same for the node that takes it in, in MB.
const (
	peakOfAgent = 128
	peakOfNode  = 256
)

// TestPayloadMemory installs a large payload, and requires that agent and node stay within their
// peaks. The long form and make bench-memory use 1 GiB, four times the memory of a small device.
func TestPayloadMemory(t *testing.T) {
	mib := tier.Size[int64](0, 96, 1024)
	m := harness.NewMesh(t)
	agent := m.Agent("a1", "eu", m.Found())
	a, x := m.Update("app", "1.0", randomFile(m, 7, mib<<20))
	require.Equal(t, mib<<20, a.Length, "what is random is not packed")
	require.GreaterOrEqual(t, x.Fetched(), a.Length)
	ofAgent, ofNode := peakMemory(t, agent.Cmd.Process.Pid), peakMemory(t, m.First.Cmd.Process.Pid)
	fmt.Printf("payload %d MiB: peak of the agent %d MB, of the node %d MB\n", mib, ofAgent, ofNode)
	require.NoError(t, row.Check(fmt.Sprintf("agent that fetches %d MiB, peak", mib), float64(ofAgent), "MB", fmt.Sprint("≤ ", peakOfAgent)))
	require.NoError(t, row.Check("node that serves it, peak", float64(ofNode), "MB", fmt.Sprint("≤ ", peakOfNode)))
}

// peakMemory is the most that a process had in memory, in MB.
func peakMemory(t *testing.T, pid int) int64 {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	require.NoError(t, err)
	for line := range strings.Lines(string(b)) {
		if kib, ok := strings.CutPrefix(line, "VmHWM:"); ok {
			n, err := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(kib), "kB")), 10, 64)
			require.NoError(t, err)
			return n * 1024 / 1_000_000
		}
	}
	t.Fatal("no VmHWM")
	return 0
}
