//go:build linux

package network

import (
	"maps"
	"sync"
	"testing"

	"redflag/bench/row"
	"redflag/e2e/harness"
)

// earlierRelease is the version with which the month is compared, and the old version of its payload.
const earlierRelease = "1fa3513"

// costs has the cost of each update, by its name.
type costs map[string]cost

// way is what a month costs with one way to update a shop.
type way struct {
	idle  float64 // bytes
	costs costs
}

// month holds the results of all shops. Each figure is written by one of them.
type month struct {
	updates
	today, earlier, cached, alone way
	compared                      []*comparison
}

// comparison holds what the deltas of an update are compared with.
type comparison struct {
	*update
	bytesGoal, timeGoal string
	whole               cost
	zstd                int64 // bytes
}

// TestAMonthOfAShop measures what a month of real updates costs the link of a shop, with RedFlag and without.
func TestAMonthOfAShop(t *testing.T) {
	if !row.Recording() {
		t.Skip("make bench measures it")
	}
	t.Parallel() // beside TestIdleBill
	m := &month{updates: newUpdates(t)}
	m.compared = []*comparison{
		{update: m.packages, bytesGoal: "≤ 15", timeGoal: "≤ 0.6"},
		{update: m.kernel, bytesGoal: "≤ 30", timeGoal: "≤ 1"},
		{update: m.layers, bytesGoal: "≤ 10", timeGoal: "≤ 0.5"},
	}
	stories := map[string]story{"today": m.withDeltas, "idle": m.idleAfterUpdates, "earlier": m.withEarlierRelease, "plain": m.withoutAgents}
	for _, c := range m.compared {
		stories["whole-"+c.name] = m.withWholeFiles(c)
	}
	sideBySide(t, stories)
	if !t.Failed() {
		m.leaveBills(t)
		m.leaveComparisons(t)
	}
}

// story is what happens in one shop. It first does the work whose time does not count, and then calls ready, which
// waits for the other stories. From then on, only one story may need the processors.
type story func(t *testing.T, ready func())

func sideBySide(t *testing.T, stories map[string]story) {
	t.Helper()
	var running, busy sync.WaitGroup
	busy.Add(len(stories))
	anyFailed := t.Failed
	for name, run := range stories {
		running.Go(func() {
			done := sync.OnceFunc(busy.Done)
			defer done()
			t.Run(name, func(t *testing.T) {
				run(t, func() {
					done()
					busy.Wait()
					if anyFailed() {
						t.Skip("another shop has failed")
					}
				})
			})
		})
	}
	running.Wait()
}

// withDeltas is the shop with the default settings behind a thin link.
func (m *month) withDeltas(t *testing.T, ready func()) {
	t.Helper()
	s := newShop(t, m.updates, m.packages, m.kernel, m.layers)
	s.startAgents(fastLink)
	s.installOldVersions()
	s.slowDown()
	s.rest()
	ready()
	m.today.costs = s.get(m.packages, m.kernel, m.layers)

	var zstd sync.WaitGroup // the time of the payload is not reported
	defer zstd.Wait()
	zstd.Go(func() {
		t.Run("zstd", func(t *testing.T) {
			for _, c := range m.compared {
				c.zstd = c.zstdPatches(t)
			}
		})
	})
	maps.Copy(m.today.costs, s.get(m.payload))
}

// idleAfterUpdates is a shop that has got the same updates quickly, and is idle while the first one gets them.
func (m *month) idleAfterUpdates(t *testing.T, ready func()) {
	t.Helper()
	s := newShop(t, m.updates, m.packages, m.kernel, m.layers)
	s.startAgents(fastLink)
	s.get(m.payload, m.packages, m.kernel, m.layers)
	s.rest()
	ready()
	m.today.idle = s.idle()
}

func (m *month) withEarlierRelease(t *testing.T, ready func()) {
	t.Helper()
	s := newShop(t, m.updates, m.packages, m.kernel, m.layers)
	s.Bin = harness.ReleasedBinary(t, earlierRelease)
	s.startAgents(fastLink)
	s.release("1", m.payload.old[0]) // it has deltas only for payloads
	s.rest()
	m.earlier.costs = s.get(m.packages, m.kernel, m.layers, m.payload)
	ready()
	m.earlier.idle = s.idle()
}

func (m *month) withoutAgents(t *testing.T, _ func()) {
	t.Helper()
	m.alone.costs, m.cached.costs = withoutRedFlag(t, m.updates, false), withoutRedFlag(t, m.updates, true)
}

// withWholeFiles returns a shop that gets one update without deltas, and so only waits for its thin link.
func (m *month) withWholeFiles(c *comparison) story {
	return func(t *testing.T, ready func()) {
		t.Helper()
		s := newShop(t, m.updates, c.update)
		s.startAgents(thinLink, "agent.deltas=never")
		s.rest()
		ready()
		c.whole = s.get(c.update)[c.name]
	}
}
