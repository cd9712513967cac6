package polls

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/replica/replicatest"
)

func TestSmallFleetsNeverWait(t *testing.T) {
	var s starts
	now := time.Now()
	for i := range 10 * leastStarts {
		require.True(t, s.admit(true, now.Add(time.Duration(i)*time.Second/leastStarts)))
	}
}

// 1,000 agents per second poll a node that can start 500 of them. The others return after all agents
// have polled once, at a rate that the node can serve.
func TestHeldBackAgentsGetTurns(t *testing.T) {
	var s starts
	began := time.Now()
	returns := map[time.Duration]int{}
	var last time.Duration
	for ms := range 60_000 {
		at := time.Duration(ms) * time.Millisecond
		if s.admit(ms%1000 >= 500, began.Add(at)) {
			continue
		}
		wait, ok := s.place(time.Minute, 500, began.Add(at))
		require.True(t, ok)
		require.Greater(t, at+wait, max(last, time.Minute), "in the order of their arrival")
		last = at + wait
		returns[last.Truncate(time.Second)]++
	}
	require.InDelta(t, 500, returns[80*time.Second], 10)
	require.Equal(t, last, s.line(began))
	_, ok := s.place(10*time.Second, 500, began.Add(time.Minute))
	require.False(t, ok, "an agent with a short interval does not stay away for so long")
}

// 2,000 agents per second have commands due.
func TestStartsAreEvenOnceTheNodeWasBusy(t *testing.T) {
	var s starts
	now := time.Now()
	run := func(d time.Duration, busy bool) (admitted int) {
		for range d / (time.Second / 2000) {
			if now = now.Add(time.Second / 2000); s.admit(busy, now) {
				admitted++
			}
		}
		return admitted
	}
	require.Equal(t, 2000, run(time.Second, false), "a node that keeps up holds nobody back")
	require.InDelta(t, 20*leastStarts, run(20*time.Second, true), leastStarts)
	require.InDelta(t, pacedStarts/4, run(time.Second/4, false), 20, "no burst follows the pause")
	run(time.Minute, false)
	require.Equal(t, 2000, run(time.Second, false), "the pace grows while the node keeps up")

	run(20*time.Second, true)
	refused := 0
	for i := range 30 { // fewer than leastStarts, but all at once
		now = now.Add(time.Second)
		for range leastStarts / 2 {
			if !s.admit(true, now) && time.Duration(i)*time.Second > rushGap {
				refused++
			}
		}
	}
	require.Zero(t, refused, "the pace ends with the rush")
	require.Equal(t, 2000, run(time.Second, false))
}

func TestCapacityIsMeasured(t *testing.T) {
	var g gauge
	now := time.Now()
	run := func(seconds, perSecond int, wait time.Duration) {
		for range seconds * perSecond {
			if now = now.Add(time.Second / time.Duration(perSecond)); g.count(now) {
				g.waited(wait)
			}
		}
	}
	run(5, 2000, time.Millisecond)
	require.Less(t, g.pressure(), 1.0)
	require.Equal(t, 5000, g.budget(5000))

	run(5, 50, time.Millisecond)
	run(5, 50, 100*time.Millisecond)
	require.Greater(t, g.pressure(), 1.0)
	require.Equal(t, 5000, g.budget(5000), "so few polls are not what keeps the machine busy")

	run(12, 2000, 100*time.Millisecond)
	require.InDelta(t, 1600, g.budget(5000), 10)
	require.Equal(t, 1000, g.budget(1000), "the setting is an upper limit")

	run(120, 100, time.Millisecond)
	require.Equal(t, 5000, g.budget(5000), "it recovers")
}

func TestStartSpreadGrowsWithTheFleet(t *testing.T) {
	p := newPace()
	spreadOf := func(agents int) time.Duration {
		for i := len(p.agents); i < agents; i++ {
			p.next(fmt.Sprint(i), api.Settings{}, 1000, api.ActivityIdle, false, false, time.Now())
		}
		return time.Duration(p.startSpread(time.Minute))
	}
	require.Zero(t, spreadOf(400))
	require.Equal(t, 16*time.Second, spreadOf(5000))
	require.Equal(t, time.Minute, spreadOf(20_000))
}

// A busy node holds a large rollout back. A rollback overtakes it, and so does a command for a few
// machines, until the node is overloaded.
func TestUrgentCommandsOvertake(t *testing.T) {
	r := replicatest.New(t)
	var enrolments sync.WaitGroup
	for i := range smallRollout + 1 {
		enrolments.Go(func() { r.Enrol(fmt.Sprint("a", i)) })
	}
	enrolments.Wait()
	r.Must(state.TypeCreateRollout, state.CreateRollout{ID: "all", Kind: api.KindScan, Selector: api.Selector{All: true}})
	r.Must(state.TypeCreateRollout, state.CreateRollout{ID: "one", Kind: api.KindCollectLogs, Selector: api.Selector{Agents: []string{"a1"}}})

	pl, now := New(Config{Replica: r.Replica}), time.Now()
	for range leastStarts {
		pl.starts.admit(false, now)
	}
	sent := func(wait time.Duration, due ...api.Command) int {
		pl.gauge.delay = wait
		starting, waiting := pl.holdBack(due, now)
		require.Len(t, waiting, len(due)-len(starting))
		return len(starting)
	}
	due, _ := r.State().Due("a1", nil, now, nil, maxCommands)
	large, small := due[0], due[1]
	require.Equal(t, 1, sent(0, large))
	require.Equal(t, 0, sent(busyDelay, large))
	require.Equal(t, 1, sent(busyDelay, small, large))
	require.Equal(t, 2, sent(busyDelay, large, small), "the commands of one agent keep their order")
	require.Equal(t, 1, sent(busyDelay, api.Command{RolloutID: "all", Kind: api.KindRollback}))
	require.Equal(t, 0, sent(urgentPressure*busyDelay, small))
}
