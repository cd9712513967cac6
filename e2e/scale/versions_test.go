//go:build linux

package scale

import (
	"flag"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/tier"
)

var manyVersions = flag.Int("versions", 300, "how many versions TestManyVersions publishes; 1,000 can take an hour")

// TestManyVersions: a node needs little more for many versions, each with a delta, than for ten.
func TestManyVersions(t *testing.T) {
	tier.Release(t, "publishes hundreds of versions")
	m := harness.NewMesh(t)
	n1 := m.Found()
	m.Agent("a1", "eu", n1)
	m.AwaitIdle(1)
	payload := harness.Random(1, 64<<10)
	publish := func(from, to int) {
		for v := from; v <= to; v++ {
			copy(payload, harness.Random(uint64(v), 200))
			m.Publish(strconv.Itoa(v), payload)
		}
		m.RollOut("--version", strconv.Itoa(to), "--to", "all")
	}
	openFiles := func() int {
		entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n1.Cmd.Process.Pid))
		require.NoError(t, err)
		return len(entries)
	}

	publish(1, 10)
	files := openFiles()
	memory := n1.OwnMemory()
	publish(11, *manyVersions)
	defer func() {
		t.Logf("files %d → %d, memory %d → %d MB", files, openFiles(), memory/1e6, n1.OwnMemory()/1e6)
	}()
	require.LessOrEqual(t, openFiles(), files+50)
	// An idle process collects its garbage every two minutes.
	m.Within(7*time.Minute, "the node has at most 20 MB more", func() bool { return n1.OwnMemory() <= memory+20e6 })
}
