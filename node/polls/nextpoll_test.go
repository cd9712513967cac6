package polls

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestNextPollIsSpread(t *testing.T) {
	s, p := api.Settings{}, newPace()
	next := func(activity api.Activity, sent bool) time.Duration {
		return time.Duration(p.next("a1", s, 1000, activity, sent, false, time.Now()))
	}
	var least, most time.Duration = time.Hour, 0
	for range 1000 {
		d := next(api.ActivityIdle, false)
		least, most = min(least, d), max(most, d)
	}
	require.GreaterOrEqual(t, least, 30*time.Second)
	require.Less(t, most, 90*time.Second)
	require.Greater(t, most-least, 30*time.Second, "many agents must not poll at once")
	require.Less(t, next(api.ActivityIdle, true), 10*time.Second)
}

// The intervals of many agents are stretched until the polls fit into the budget, and become
// shorter again when the agents are gone.
func TestPollsStayInsideTheBudget(t *testing.T) {
	s, p, now := api.Settings{}, newPace(), time.Now()
	const agents, budget = 2000, 10 // 2000 idle agents need 33 polls per second
	var sum time.Duration
	for range 2 { // in the first round the node does not know all agents yet
		sum = 0
		for i := range agents {
			sum += time.Duration(p.next(fmt.Sprintf("a%d", i), s, budget, api.ActivityIdle, false, false, now))
		}
	}
	perSecond := agents / (sum.Seconds() / agents)
	require.InDelta(t, budget, perSecond, 1)
	p.sweep(now.Add(24 * time.Hour))
	require.Empty(t, p.agents)
	require.Zero(t, p.demand)
	require.Less(t, time.Duration(p.next("a1", s, budget, api.ActivityIdle, false, false, now)), 90*time.Second)
}

func TestFailingAgentsBackOff(t *testing.T) {
	s := api.Settings{}
	require.Equal(t, 10*time.Second, interval(s, api.ActivityFailing, false, 0, 1))
	require.Equal(t, 20*time.Second, interval(s, api.ActivityFailing, false, 0, 2))
	require.Equal(t, time.Minute, interval(s, api.ActivityFailing, false, 0, 50), "at most the idle interval")
	require.Equal(t, 60*time.Second, interval(s, api.ActivityDegraded, false, 0, 0))
	require.Equal(t, waitingInterval, interval(s, api.ActivityIdle, false, time.Second, 0))
	require.Equal(t, 30*time.Second, interval(s, api.ActivityIdle, false, 5*time.Minute, 0))
	require.Equal(t, time.Minute, interval(s, api.ActivityIdle, false, time.Hour, 0), "at most the idle interval")

	// A command resets the interval.
	p := newPace()
	next := func(sent bool) time.Duration {
		return time.Duration(p.next("a1", s, 1000, api.ActivityFailing, sent, false, time.Now()))
	}
	for range 20 {
		next(false)
	}
	require.GreaterOrEqual(t, next(false), 30*time.Second)
	next(true)
	require.Less(t, next(false), 15*time.Second)
}

func TestTooManyPollsAreRefused(t *testing.T) {
	p := newPace()
	require.NoError(t, p.admit("a0", 10))
	var err error
	taken := 1
	for ; taken < 10_000; taken++ {
		if err = p.admit(fmt.Sprintf("a%d", taken), 10); err != nil {
			break
		}
	}
	require.GreaterOrEqual(t, taken, overload*10)
	require.Equal(t, api.CodeRateLimited, api.CodeOf(err))
	var e *api.Error
	require.ErrorAs(t, err, &e)
	require.GreaterOrEqual(t, time.Duration(e.RetryAfter), time.Second)
}

// An agent that polls too often is refused before it takes anything from the others. Agents with
// work, which poll every 200 ms, never are.
func TestOneAgentCannotUseUpTheBudget(t *testing.T) {
	p := newPace()
	const budget = 1000
	for range 5 * overload * budget {
		_ = p.admit("loud", budget)
	}
	require.Equal(t, api.CodeRateLimited, api.CodeOf(p.admit("loud", budget)))
	for i := range budget {
		require.NoError(t, p.admit(fmt.Sprintf("a%d", i), budget))
	}
}
