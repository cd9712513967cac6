//go:build linux

package scale

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// The releases beside which the confined node is measured. bench/confined.go names them too.
const (
	referenceRelease = "df8abc3d" // 1.0.0
	lastRelease      = "f9356806" // 1.1.0
)

// TestConfinedNode is the rollout of TestFleet in a few minutes: half its polls, and a node with 0.4 cores. With
// half a core, b90709c tips over only while the machine is slow. Set REDFLAG_BINARY to measure another version.
func TestConfinedNode(t *testing.T) {
	if os.Getenv("REDFLAG_FLEET") != confined {
		t.Skip("needs REDFLAG_FLEET=confined, and root")
	}
	confinedRollout(t, harness.Binary(t))
}

// TestConfinedNodeBesideReleases compares that rollout with those of two releases. The runs alternate, because the
// speed of a shared host drifts.
func TestConfinedNodeBesideReleases(t *testing.T) {
	if os.Getenv("REDFLAG_FLEET") != confined {
		t.Skip("needs REDFLAG_FLEET=confined, and root")
	}
	const pairs = 3
	own, reference, last := harness.Binary(t), harness.ReleasedBinary(t, referenceRelease), harness.ReleasedBinary(t, lastRelease)
	measure := func(name, binary string) (w fleetWindow) {
		require.True(t, t.Run(name, func(t *testing.T) { w = confinedRollout(t, binary) }))
		return w
	}
	var ofLast fleetWindow
	var processor, ofReference, ratios, took, slow []float64
	for pair := range pairs {
		before, now := measure("1.0.0", reference), measure("this version", own)
		processor, ofReference = append(processor, now.processorTime()), append(ofReference, before.processorTime())
		ratios = append(ratios, now.processorTime()/before.processorTime())
		took, slow = append(took, now.Seconds), append(slow, 100*float64(now.Slow)/float64(now.Polls))
		if pair == pairs/2 {
			ofLast = measure("last release", last)
		}
	}
	harness.LeaveRow(t, "processor time, median", median(processor), "s", "")
	harness.LeaveRow(t, "processor time of 1.0.0, median", median(ofReference), "s", "")
	harness.LeaveRow(t, "processor time / 1.0.0, median of the pairs", median(ratios), "", "≤ 1")
	harness.LeaveRow(t, "the same, lowest", slices.Min(ratios), "", "")
	harness.LeaveRow(t, "the same, highest", slices.Max(ratios), "", "")
	harness.LeaveRow(t, "processor time / last release", median(processor)/ofLast.processorTime(), "", "≤ 1")
	harness.LeaveRow(t, "time of the rollout, median", median(took), "s", "")
	harness.LeaveRow(t, "time of the rollout / last release", median(took)/ofLast.Seconds, "", "≤ 1")
	harness.LeaveRow(t, "polls that took over 250 ms, median", median(slow), "%", "")
}

// median returns the middle one of an odd number of values.
func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// confinedRollout returns the figures of a rollout to a new fleet, whose node runs binary on 0.4 cores.
func confinedRollout(t *testing.T, binary string) fleetWindow {
	t.Helper()
	run := fleetRun{agents: 16_000, interval: 20 * time.Second}
	m := harness.NewMesh(t)
	m.Bin = binary
	node, f := smallNode(m, run)
	f.enrolled()
	f.settle()
	confine(t, node.Cmd.Process.Pid, 0.4)
	rolling := f.rollOut(m, run, "1.0.0")
	t.Logf("the node took %.1f s of processor time", rolling.processorTime())
	return rolling
}

// confine limits a process to a part of a core, with a control group of either version.
func confine(t *testing.T, pid int, cores float64) {
	t.Helper()
	const period = 10_000 // µs; with the default, every poll could wait a tenth of a second
	quota := int(cores * period)
	version1 := []limit{{"cpu.cfs_period_us", fmt.Sprint(period)}, {"cpu.cfs_quota_us", fmt.Sprint(quota)}}
	enterGroup(t, pid, "cpu", version1, []limit{{"cpu.max", fmt.Sprint(quota, period)}})
}
