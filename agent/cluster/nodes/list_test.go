package nodes

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testwait"
)

var errTest = errors.New("connection refused")

func ids(nodes []api.NodeAddr) (all []string) {
	for _, n := range nodes {
		all = append(all, n.ID)
	}
	return all
}

func TestNodeOrder(t *testing.T) {
	now := time.Unix(0, 0)
	l := NewList("eu", []string{"10.0.0.1:1", "10.0.0.9:1"}, []api.NodeAddr{
		{ID: "us1", Region: "us", Addr: "10.0.0.3:1"},
		{ID: "eu2", Region: "eu", Addr: "10.0.0.2:1"},
		{ID: "eu1", Region: "eu", Addr: "10.0.0.1:1"},
	})
	l.now = func() time.Time { return now }
	require.ElementsMatch(t, []string{"eu1", "eu2"}, ids(l.Ranked())[:2], "the own region comes first")
	require.Equal(t, []string{"10.0.0.9:1", "us1"}, ids(l.Ranked())[2:], "a configured address that polls did not name stays")

	l.rtt.Observe("eu2", time.Millisecond)
	l.rtt.Observe("eu1", 50*time.Millisecond)
	require.Equal(t, []string{"eu2", "eu1"}, ids(l.Ranked())[:2], "the nearer one comes first")

	eu2 := l.Ranked()[0]
	l.failed(eu2, errTest, 0)
	require.Equal(t, []string{"eu1", "10.0.0.9:1", "us1", "eu2"}, ids(l.Ranked()), "a node that failed is asked last")

	require.False(t, l.Update(nil), "no reply takes all nodes away")
	require.False(t, l.Update([]api.NodeAddr{{ID: "x", Addr: "no port"}}))
	require.True(t, l.Update([]api.NodeAddr{{ID: "eu3", Region: "eu", Addr: "10.0.0.4:1"}}))
	require.False(t, l.Update([]api.NodeAddr{{ID: "eu3", Region: "eu", Addr: "10.0.0.4:1", Load: 7}}), "load is no news to keep")
	require.Equal(t, []string{"eu3", "10.0.0.1:1", "10.0.0.9:1"}, ids(l.Ranked()))
	require.True(t, l.Update([]api.NodeAddr{{ID: "eu3", Region: "eu", Addr: "10.0.0.4:1"}, eu2}))
	require.Equal(t, "eu2", l.Ranked()[3].ID, "a node that is back has to prove itself")
}

// A node that has failed gets trial requests, and is preferred again after several
// successes in a row, not earlier.
func TestBreaker(t *testing.T) {
	now := time.Unix(0, 0)
	near := api.NodeAddr{ID: "eu1", Region: "eu", Addr: "10.0.0.1:1"}
	far := api.NodeAddr{ID: "us1", Region: "us", Addr: "10.0.0.2:1"}
	l := NewList("eu", nil, []api.NodeAddr{near, far})
	l.now = func() time.Time { return now }
	require.Equal(t, []string{"eu1", "us1"}, ids(l.Ranked()))
	require.Empty(t, l.onTrial())

	l.failed(near, errTest, 0)
	l.succeeded(far)
	require.Empty(t, l.onTrial(), "it is left alone first")
	now = now.Add(trialWaitBase + time.Second)
	require.Equal(t, []string{"eu1"}, ids(l.onTrial()))
	require.Equal(t, []string{"us1", "eu1"}, ids(l.Ranked()), "polls do not try")
	l.answered(near)
	require.Equal(t, []string{"us1", "eu1"}, ids(l.Ranked()), "once may be luck")
	require.Empty(t, l.onTrial())
	now = now.Add(trialGap + time.Second)
	l.failed(near, errTest, 0)
	now = now.Add(trialWaitLimit)
	for range trialsNeeded {
		require.Equal(t, []string{"eu1"}, ids(l.onTrial()))
		l.answered(near)
		now = now.Add(trialGap + time.Second)
	}
	require.Empty(t, l.onTrial())
	require.Equal(t, []string{"eu1", "us1"}, ids(l.Ranked()))
}

// The agents of a region spread over its nodes by load, and each stays with its node.
func TestLoadIsSpread(t *testing.T) {
	const agents = 3000
	nodes := []api.NodeAddr{{ID: "n1", Addr: "h1:1"}, {ID: "n2", Addr: "h2:1"}, {ID: "n3", Addr: "h3:1"}}
	count := map[string]int{}
	for range agents {
		l := NewList("", nil, nodes)
		first := l.Ranked()[0]
		l.succeeded(first)
		for range 10 {
			require.Equal(t, first.ID, l.Ranked()[0].ID)
		}
		count[first.ID]++
		for i := range nodes {
			nodes[i].Load = count[nodes[i].ID] * 90 / agents
		}
	}
	for id, n := range count {
		require.InDelta(t, agents/3, n, agents/20, id)
	}

	l := NewList("", nil, nodes)
	l.succeeded(nodes[0])
	nodes[0].Load, nodes[1].Load, nodes[2].Load = 2*fullLoad, 0, 0
	require.Eventually(t, func() bool { l.Update(nodes); return l.Ranked()[0].ID != "n1" },
		testwait.Patience, time.Microsecond, "some leave a node that is overloaded")
}

// A node that demands a pause gets no requests until then.
func TestRetryAfterIsHonoured(t *testing.T) {
	now := time.Now()
	l := NewList("eu", nil, []api.NodeAddr{{ID: "n1", Region: "eu", Addr: "n1:1"}})
	l.now = func() time.Time { return now }
	n := l.Ranked()[0]
	asked := api.Errorf(api.CodeRateLimited, "too many")
	asked.RetryAfter = api.Duration(30 * time.Second)
	l.failed(n, asked, RetryAfter(asked))
	require.Equal(t, 30*time.Second, l.closedFor(n))
	now = now.Add(31 * time.Second)
	require.LessOrEqual(t, l.closedFor(n), time.Duration(0))
	asked.RetryAfter = api.Duration(100 * time.Hour)
	require.Equal(t, maxRetryAfter, RetryAfter(asked))
}

// A node that is cut off comes after every node that may not be, and before those that have failed.
func TestCutOffNodeIsTheLastThatWorks(t *testing.T) {
	ship := api.NodeAddr{ID: "ship", Region: "sea", Addr: "10.0.0.1:1"}
	shore := api.NodeAddr{ID: "shore", Region: "eu", Addr: "10.0.0.2:1"}
	l := NewList("sea", nil, []api.NodeAddr{ship, shore})
	require.True(t, l.Polled(ship, true))
	require.False(t, l.Polled(ship, true), "the agent looks elsewhere at once, but not again and again")
	require.Equal(t, []string{"shore", "ship"}, ids(l.Ranked()))
	for range trialsNeeded {
		l.succeeded(ship)
	}
	require.Equal(t, []string{"shore", "ship"}, ids(l.Ranked()), "that it serves other requests proves nothing")
	for range trialsNeeded {
		l.answered(ship)
	}
	require.Equal(t, []string{"ship", "shore"}, ids(l.Ranked()), "it is healthy again")

	require.True(t, l.Polled(shore, true))
	l.trialFailed(shore, errTest)
	l.failed(ship, errTest, 0)
	require.Equal(t, []string{"shore", "ship"}, ids(l.Ranked()), "it is better than a nearer one that has failed")
	l.failed(shore, errTest, 0)
	require.Equal(t, []string{"ship", "shore"}, ids(l.Ranked()), "until it fails too")

	l.Polled(ship, true)
	l.Polled(ship, false)
	_, healthy := l.healthy(ship.ID)
	require.True(t, healthy, "it has a leader again")
}
