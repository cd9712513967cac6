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
	for range freeStarts {
		require.True(t, s.admit(10, false, now))
	}
}

// rush simulates a rollout to 100,000 agents that poll once a minute. cores returns what the node has at a time. A
// command takes 3 ms of them, half of that two seconds after its start, and a poll without one 0.4 ms.
func rush(cores func(at time.Duration) float64) (took, longestQueue time.Duration) {
	const step, agents = 10 * time.Millisecond, 100_000
	var s starts
	began := time.Now()
	polls, later := map[time.Duration]int{}, map[time.Duration]float64{}
	for i := range agents {
		polls[(time.Duration(i)*time.Minute/agents).Truncate(step)]++
	}
	var queue float64 // seconds of work
	for left := agents; left > 0; took += step {
		delay := time.Duration(queue / cores(took) * float64(time.Second))
		for range polls[took] {
			if now := began.Add(took); s.admit(float64(delay)/float64(busyDelay), false, now) {
				left, queue = left-1, queue+0.0015
				later[took+2*time.Second] += 0.0015
			} else {
				queue += 0.0004
				polls[(took+s.book(time.Minute, now)).Truncate(step)]++
			}
		}
		queue, longestQueue = max(0, queue+later[took]-cores(took)*step.Seconds()), max(longestQueue, delay)
	}
	return took, longestQueue
}

func TestPaceFollowsWhatTheNodeCanDo(t *testing.T) {
	for name, tc := range map[string]struct {
		cores  func(time.Duration) float64
		within time.Duration
	}{
		"a large node holds nobody back": {func(time.Duration) float64 { return 16 }, 61 * time.Second},
		"two cores":                      {func(time.Duration) float64 { return 2 }, 260 * time.Second},
		"one core":                       {func(time.Duration) float64 { return 1 }, 480 * time.Second},
		"a neighbour comes and goes": {func(at time.Duration) float64 {
			if at > 100*time.Second && at < 130*time.Second {
				return 1.3
			}
			return 2
		}, 280 * time.Second},
	} {
		took, longestQueue := rush(tc.cores)
		t.Log(name, took, longestQueue)
		require.Less(t, took, tc.within, name)
		require.Less(t, longestQueue, 250*time.Millisecond, name)
	}
}

// saturated returns the pace of a node that has just held an agent back.
func saturated(t *testing.T, now time.Time) *starts {
	t.Helper()
	var s starts
	for range freeStarts {
		s.admit(0, false, now)
	}
	require.False(t, s.admit(1, false, now))
	return &s
}

func TestNobodyIsSentAwayForLong(t *testing.T) {
	now := time.Now()
	s := saturated(t, now)
	require.Zero(t, s.idlePause(1000, now))
	for range 10_000 {
		require.LessOrEqual(t, s.book(10*time.Second, now), longestLine*10*time.Second)
	}
	require.Positive(t, s.idlePause(1000, now))
	require.Zero(t, s.idlePause(0.1, now), "so few polls are no burden")
	require.True(t, s.admit(10, false, now.Add(time.Minute)), "the pace ends with the rush")
}

// After an abort, the line of the rollout must slow neither its rollback nor the polls that fetch it.
func TestPaceEndsWithThePressure(t *testing.T) {
	now := time.Now()
	s := saturated(t, now)
	s.book(15*time.Minute, now)
	now = now.Add(3 * time.Second)
	require.Zero(t, s.idlePause(1000, now))
	for range 1000 {
		require.True(t, s.admit(0, false, now))
	}
}

func TestLineKeepsToTheBudget(t *testing.T) {
	p, now := newPace(), time.Now()
	for i := range 6000 {
		p.next(fmt.Sprint(i), api.Settings{}, 10, api.ActivityIdle, false, false, now)
	}
	require.InDelta(t, 600, p.usual("0", time.Minute, 10).Seconds(), 1)
	p.sendAway("0", time.Hour, now)
	p.sweep(now.Add(time.Hour + time.Minute))
	require.True(t, p.knows("0"), "it keeps its pass until it is back")
	require.False(t, p.knows("1"))
}

func TestCapacityIsMeasured(t *testing.T) {
	var g gauge
	now, starting := time.Now(), false
	run := func(seconds, perSecond int, wait time.Duration) {
		for range seconds * perSecond {
			if now = now.Add(time.Second / time.Duration(perSecond)); g.count(now, starting) {
				g.waited(wait)
			}
		}
	}
	run(5, 2000, time.Millisecond)
	require.Less(t, g.pressure(), 1.0)
	require.Equal(t, 5000, g.budget(5000))

	run(15, 50, time.Millisecond)
	run(5, 50, 100*time.Millisecond)
	require.Greater(t, g.pressure(), 1.0)
	require.Equal(t, 5000, g.budget(5000), "so few polls are not what keeps the machine busy")

	starting = true
	run(12, 2000, 100*time.Millisecond)
	require.Equal(t, 5000, g.budget(5000), "nor are they while it starts commands")

	starting = false
	run(12, 2000, 100*time.Millisecond)
	require.InDelta(t, 1600, g.budget(5000), 10)
	require.Equal(t, 1000, g.budget(1000), "the setting is an upper limit")
	run(2, 700, 100*time.Millisecond)
	require.Greater(t, g.budget(5000), 1300, "one stall does not stretch all intervals for minutes")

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
	for range freeStarts {
		pl.starts.admit(0, false, now)
	}
	sent := func(wait time.Duration, due ...api.Command) int {
		pl.gauge.delay = wait
		starting, waiting, inLine := pl.holdBack(due, now)
		require.Equal(t, len(waiting) > 0 && due[len(due)-1].RolloutID == "all", inLine)
		require.Len(t, waiting, len(due)-len(starting))
		return len(starting)
	}
	due, _ := r.State().DueCommands("a1", nil, now, nil, maxCommands)
	large, small := due[0], due[1]
	require.Equal(t, 1, sent(0, large))
	require.Equal(t, 0, sent(busyDelay, large))
	require.Equal(t, 1, sent(busyDelay, small))
	require.Equal(t, 2, sent(busyDelay, large, small), "the commands of one agent keep their order")
	require.Equal(t, 1, sent(busyDelay, api.Command{RolloutID: "all", Kind: api.KindRollback}))
	for range freeStarts {
		sent(busyDelay, small)
	}
	require.Equal(t, 0, sent(busyDelay, small))
	large.State = api.StateLeased
	require.Equal(t, 1, sent(busyDelay, large, small), "a lost answer is repeated")
}
