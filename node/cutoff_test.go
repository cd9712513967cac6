package node

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/tier"
	"redflag/internal/wire/protocol"
	"redflag/node/commandarchive"
	"redflag/node/web"
)

// again starts a stopped node. It has its old address if that was one of testport.
func (r *running) again() *running {
	r.t.Helper()
	cfg := r.node.cfg
	cfg.JoinToken = ""
	next := run(r.t, cfg)
	next.operator = &api.Client{Servers: []string{next.api}, Key: r.operator.Key, HTTP: http.DefaultClient}
	return next
}

// A node without a vote and two agents are cut off for three days. The two sides run in turn, so neither reaches
// the other.
func TestThreeDaysCutOff(t *testing.T) {
	t.Parallel()
	tier.CI(t, "a node that starts without a leader holds polls for ten seconds")
	clock := &skewedClock{}
	shore := startWith(t, func(c *Config) { c.leaderClock, c.Region, c.MeshListen = clock.now, "shore", testport.Addr(t) })
	// The agents poll only when the test does it for them. node/events tests that a cut hides their silence.
	shore.set(map[api.SettingKey]string{api.SettingPollIdle: "1s", api.SettingNodeLostAfter: "5s", api.SettingSilentAfter: "1000h"})
	ship := shore.join("n2", func(c *Config) { nonVoter(c); c.MeshListen = testport.Addr(t) })
	agents := []*member{ship.member("a1"), ship.member("a2")}
	poll := func(m *member, req api.PollRequest) (resp api.PollResponse) {
		req.Protocol = protocol.Current
		require.True(t, eventually(func() bool {
			time.Sleep(pollPause)
			resp = api.PollResponse{}
			return m.client.Do(t.Context(), http.MethodPost, "/v1/agents/"+m.id+"/poll", req, &resp) == nil
		}), "%s gets no answer", m.id)
		return resp
	}
	ship.order("held", api.Plan{Timeout: api.Duration(time.Hour)}, "a1", "a2")
	requests := map[string]api.PollRequest{}
	for _, m := range agents {
		resp := poll(m, api.PollRequest{})
		require.Len(t, resp.Commands, 1)
		requests[m.id] = api.PollRequest{LastIndex: resp.Index + 1000, Activity: api.ActivityIdle, Reports: []api.Report{
			{ID: "p1", CommandID: resp.Commands[0].ID, State: api.StateRunning, At: time.Now()},
			{ID: "p2", CommandID: resp.Commands[0].ID, State: api.StateSucceeded, At: time.Now(), Log: &api.ExecutionLog{Stdout: "at sea"}},
		}}
	}
	ship.order("unsent", api.Plan{}, "a1", "a2")

	ship.stop()
	var earlier uint64 // on a slow machine the shore has already missed the node, but not yet its agents
	for e := range shore.node.replica.State().Events(0, false) {
		earlier = max(earlier, e.ID)
	}
	shore.stop()
	ship = ship.again()
	require.ErrorContains(t, ship.operator.Do(t.Context(), http.MethodPost, "/v1/commands/held:a1/cancel", nil, nil), "so it cannot make changes")
	err := agents[1].client.Do(t.Context(), http.MethodPost, "/v1/agents/a2/poll", api.PollRequest{}, nil)
	require.Equal(t, api.CodeUnavailable, api.CodeOf(err), "an agent that does not announce looks for another node")
	for _, m := range agents {
		resp := poll(m, requests[m.id])
		require.True(t, resp.CutOff)
		require.Empty(t, resp.Commands)
		require.Empty(t, resp.Accepted)
		require.Empty(t, resp.Rejected)
		require.Equal(t, requests[m.id].LastIndex, resp.Index)
		require.Len(t, resp.Nodes, 2, "the agent keeps the node beyond the cut")
		require.Error(t, m.client.Do(t.Context(), http.MethodGet, "/v1/health", nil, nil), "an agent that has found another node stays there")
		var a api.Agent
		require.NoError(t, ship.operator.Do(t.Context(), http.MethodGet, "/v1/agents/"+m.id, nil, &a))
		require.Equal(t, api.ActivityIdle, a.Presence.Activity)
		require.Contains(t, ship.show("held:"+m.id).Waiting, "the agent keeps its result, succeeded")
		require.Contains(t, ship.show("unsent:"+m.id).Waiting, "node n2 is cut off")
	}
	require.Error(t, ship.stranger().Do(t.Context(), http.MethodGet, "/v1/health", nil, nil), "load balancers avoid it")
	ship.says("raft", api.StatusCritical, "It renews certificates until its CA expires")

	ship.stop()
	clock.by.Store(int64(3 * day))
	shore = shore.again()
	shore.awaitCluster()
	cut := shore.event(api.EventRegionSilent, api.EventOpen)
	require.Regexp(t, `^\w+, \w+: region eu is cut off: its nodes \(n2\) and 2 of 2 machines do not answer$`, cut.Summary)
	require.Equal(t, api.StateTimedOut, shore.show("held:a1").State)
	for e := range shore.node.replica.State().Events(0, false) {
		require.True(t, e.ID <= earlier || e.ID == cut.ID || e.Kind == api.EventRolloutFailed, "%s %s", e.Kind, e.Subject)
	}

	ship = ship.again()
	ship.awaitCluster()
	require.True(t, eventually(func() bool {
		ship.node.polls.HandOver(t.Context())
		return shore.show("held:a1").Late != nil
	}), "the result arrives without the machine")
	for _, m := range agents {
		for range 2 { // the first answer gets lost
			require.Contains(t, poll(m, requests[m.id]).Accepted, "p2")
		}
		var history web.Page[api.Command]
		require.NoError(t, shore.operator.Do(t.Context(), http.MethodGet, "/v1/commands?rollout=held&agent="+m.id, nil, &history))
		require.Len(t, history.Items, 1)
		require.Equal(t, api.StateSucceeded, history.Items[0].Late.State)
		require.WithinDuration(t, requests[m.id].Reports[1].At, history.Items[0].Late.At, time.Second)
		require.Equal(t, "at sea", shore.show("held:"+m.id).Log.Stdout)
	}
	require.True(t, eventually(func() bool {
		page, err := shore.node.rollouts.MeshArchive(&http.Request{}, commandarchive.Query{Filter: api.CommandList{Rollout: "held"}, Limit: 10})
		records := page.(commandarchive.Page).Records
		return err == nil && len(records) == 2 && records[0].Command.Late != nil && records[1].Command.Late != nil
	}), "the archive has each result once")
	shore.event(api.EventRegionSilent, api.EventResolved)
}
