//go:build linux

package network

import (
	"testing"

	"redflag/e2e/harness"
)

// leaveBills reports the section "A month of a shop".
func (m *month) leaveBills(t *testing.T) {
	t.Helper()
	bill := func(name string, w way) (total float64) {
		part := func(what string, bytes float64) {
			harness.LeaveRow(t, name+": "+what, bytes/1e6, "MB", "")
			total += bytes
		}
		part("idle, 30 days", w.idle)
		part("a patch day with a kernel", w.costs[m.packages.name].bytes+w.costs[m.kernel.name].bytes)
		part("an image update", w.costs[m.layers.name].bytes)
		part("an own payload", w.costs[m.payload.name].bytes)
		harness.LeaveRow(t, name+": the month", total/1e6, "MB", "")
		return total
	}
	today := bill("RedFlag", m.today)
	bill("RedFlag "+earlierRelease, m.earlier)
	cached, alone := bill("caches in the shop", m.cached), bill("each machine for itself", m.alone)
	harness.LeaveRow(t, "RedFlag / each machine for itself", 100*today/alone, "%", "≤ 20")
	harness.LeaveRow(t, "RedFlag / caches in the shop", 100*today/cached, "%", "< 100")
	files := m.packages.size() + m.kernel.size() + m.layers.size() + m.packaged.size()
	harness.LeaveRow(t, "one copy of all files, the least for any cache", float64(files)/1e6, "MB", "")
}

// leaveComparisons reports the sections "A patch day" and "An image update".
func (m *month) leaveComparisons(t *testing.T) {
	t.Helper()
	for _, c := range m.compared {
		size, deltas := float64(c.size()), m.today.costs[c.name]
		harness.LeaveRow(t, c.name+": size", size/1e6, "MB", "")
		harness.LeaveRow(t, c.name+": traffic with deltas", 100*deltas.bytes/size, "%", c.bytesGoal)
		harness.LeaveRow(t, c.name+": traffic with whole files", 100*c.whole.bytes/size, "%", "≤ 130")
		harness.LeaveRow(t, c.name+": time with whole files", c.whole.seconds, "s", "")
		harness.LeaveRow(t, c.name+": time with deltas / whole files", deltas.seconds/c.whole.seconds, "", c.timeGoal)
		harness.LeaveRow(t, c.name+": zstd -19 --patch-from", 100*float64(c.zstd)/size, "%", "")
	}
}
