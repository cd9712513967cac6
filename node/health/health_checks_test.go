package health

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// Slow synced writes on one node delay the whole cluster. A single slow write happens on every disk.
func TestSlowDisk(t *testing.T) {
	const fast, slow = time.Millisecond, time.Second
	for _, c := range []struct {
		writes []time.Duration
		want   api.Status
	}{
		{nil, api.StatusOK},
		{[]time.Duration{slow}, api.StatusOK},
		{[]time.Duration{slow, slow}, api.StatusWarn},
		{[]time.Duration{fast, fast, slow}, api.StatusOK},
		{[]time.Duration{slow, fast, slow}, api.StatusWarn},
		{[]time.Duration{slow, fast, fast}, api.StatusOK},
		{[]time.Duration{slow, slow, fast, fast}, api.StatusOK},
	} {
		view := &healthView{disk: diskView{free: 1 << 50}}
		for _, took := range c.writes {
			view.disk.fsyncs = view.disk.fsyncs.with(took)
		}
		require.Equal(t, c.want, checkDisk(nil, view).Status, "%v", c.writes)
	}
}

func TestQuorumThatTheNextFailureEnds(t *testing.T) {
	for _, c := range []struct {
		alive, voters int
		want          api.Status
		advice        string
	}{
		{1, 1, api.StatusOK, ""},
		{2, 2, api.StatusWarn, "--non-voter"},
		{3, 3, api.StatusOK, ""},
		{2, 3, api.StatusWarn, "redflag nodes remove n2"},
		{4, 4, api.StatusOK, ""},
		{3, 4, api.StatusWarn, "redflag nodes remove n3"},
		{4, 5, api.StatusOK, ""},
		{3, 5, api.StatusWarn, "start n3 and n4"},
		{5, 6, api.StatusOK, ""},
		{4, 6, api.StatusWarn, "start n4 and n5"},
	} {
		view := &healthView{nodes: []api.Node{{ID: "non-voter", Alive: true}, {ID: "silent non-voter"}}}
		view.raft.LeaderID = "n0"
		view.raft.Voters = slices.Grow(view.raft.Voters, c.voters)[:c.voters]
		for i := range c.voters {
			view.nodes = append(view.nodes, api.Node{ID: "n" + strconv.Itoa(i), Voter: true, Alive: i < c.alive})
		}
		found := checkRaft(&Monitor{}, view)
		require.Equal(t, c.want, found.Status, "%d of %d", c.alive, c.voters)
		require.Contains(t, found.Advice, c.advice)
	}
}

func TestVoterBehindThinLink(t *testing.T) {
	voter := func(id string, rtt time.Duration) api.Node {
		return api.Node{ID: id, Voter: true, RTT: api.Duration(rtt)}
	}
	const ms = time.Millisecond
	near := []api.Node{voter("self", 0), voter("a", 40*ms), voter("b", 40*ms)}
	far := []api.Node{voter("self", 0), voter("a", 620*ms), voter("b", 700*ms), {ID: "ship", RTT: 1}}
	for name, c := range map[string]struct {
		nodes   []api.Node
		timeout time.Duration
		limits  map[string]api.Rate
		want    string
	}{
		"near":                    {nodes: near},
		"three continents":        {nodes: []api.Node{voter("self", 0), voter("a", 250*ms), voter("b", 280*ms)}},
		"satellite":               {nodes: far, want: "the nearest other voter is 620ms away"},
		"a timeout that suits it": {nodes: far, timeout: 10 * time.Second},
		"another voter is far":    {nodes: []api.Node{voter("self", 0), voter("a", 5*ms), voter("b", 700*ms)}},
		"the near one is silent":  {nodes: []api.Node{voter("self", 0), voter("a", 0), voter("b", 700*ms)}},
		"without a vote":          {nodes: []api.Node{{ID: "self"}, voter("a", 700*ms)}},
		"the only voter":          {nodes: near[:1], limits: map[string]api.Rate{"self": 1}},
		"capped":                  {nodes: near, limits: map[string]api.Rate{"self": 1e6}, want: "its node.download_limit is 1mbit"},
		"capped generously":       {nodes: near, limits: map[string]api.Rate{"self": 50e6}},
		"capped like the others":  {nodes: near, limits: map[string]api.Rate{"self": 1e6, "a": 1e6, "b": 1e6}},
	} {
		require.Equal(t, c.want, thinLink("self", c.nodes, c.timeout, func(n api.Node) api.Rate { return c.limits[n.ID] }), name)
	}
}

func TestProbesNeedAReason(t *testing.T) {
	var plan probePlan
	s := situation{circumstances: "n2 lives", tolerance: time.Second}
	probes := func(d time.Duration) (n int) {
		for range d / probeRound {
			if plan.due(s) {
				n++
			}
		}
		return n
	}
	require.Equal(t, probesInARow, probes(5*time.Hour), "at the start")
	require.Equal(t, probesInARow, probes(2*time.Hour), "for clocks that drift")
	s.circumstances = "n2 has restarted"
	require.Equal(t, probesInARow, probes(time.Hour))
	s.clockSet = s.tolerance
	require.Zero(t, probes(time.Hour))
	s.clockSet = -time.Minute
	require.Equal(t, probesInARow, probes(time.Hour))
	s.troubled = true
	require.Equal(t, 1, probes(probeRound))
	probes(time.Hour)
	require.InDelta(t, 6, probes(time.Hour), 1, "trouble that lasts")
}
