package agents

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/nodes"
	"redflag/node/presence"
	"redflag/node/replica/replicatest"
	"redflag/node/web"
	"redflag/regions/gossip"
)

func serve(t *testing.T) (*replicatest.Replica, *presence.Registry, *api.Client) {
	t.Helper()
	r, log := replicatest.New(t), hclog.NewNullLogger()
	ln, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	g, err := gossip.Start(gossip.Config{Self: gossip.Member{ID: r.ID, Region: "eu", MeshAddr: ln.Addr().String(), Alive: true}, Listener: ln, Logger: log})
	require.NoError(t, err)
	t.Cleanup(func() { _ = g.Close() })
	others := nodes.New(nodes.Config{Replica: r.Replica, Gossip: g, Logger: log})
	seen := presence.New(r.Replica, others, log)
	ag := New(Config{Replica: r.Replica, Nodes: others, Presence: seen, Logger: log})
	ag.Unfinished = func(context.Context, string) []api.Command { return nil }
	ag.Conditions = byLabel{}
	return r, seen, replicatest.Serve(t, map[string]web.Handler{"GET /v1/agents": web.With(web.PageLimit, ag.ListAgents), "GET /v1/agents/{id}": ag.ShowAgent})
}

// byLabel takes the condition of an agent from its label.
type byLabel struct{}

func (byLabel) Groups(context.Context, api.Selector) []api.ConditionGroup { return nil }

func (byLabel) Lookup(context.Context) func(*api.Agent) api.Condition {
	return func(a *api.Agent) api.Condition { return api.Condition{Code: api.ConditionCode(a.Labels["condition"])} }
}

// Agents that have missed their last polls can be listed, and are shown as silent.
func TestSilentAgents(t *testing.T) {
	r, seen, client := serve(t)
	for id, last := range map[string]time.Duration{"a1": time.Second, "a2": time.Hour, "a3": 0, "a4": 2 * time.Minute} {
		r.Enrol(id)
		if last > 0 {
			seen.Put(&api.Presence{AgentID: id, Activity: api.ActivityIdle, LastPoll: time.Now().Add(-last)})
		}
	}
	list := func(query url.Values) (ids []string, activities []api.Activity) {
		agents, err := api.List[api.Agent](t.Context(), client, "/v1/agents", query, 0)
		require.NoError(t, err)
		for _, a := range agents {
			ids = append(ids, a.ID)
			if a.Presence != nil {
				activities = append(activities, a.Presence.Activity)
			}
		}
		return ids, activities
	}
	ids, _ := list(url.Values{"silent": {"true"}})
	require.Equal(t, []string{"a2", "a3"}, ids)
	ids, _ = list(url.Values{"silent": {"true"}, "select": {"agent:a1,a2"}})
	require.Equal(t, []string{"a2"}, ids)
	_, activities := list(nil)
	require.Equal(t, []api.Activity{api.ActivityIdle, api.ActivitySilent, api.ActivityIdle}, activities)
	var a2 api.Agent
	require.NoError(t, client.Do(t.Context(), http.MethodGet, "/v1/agents/a2", nil, &a2))
	require.Equal(t, api.ActivitySilent, a2.Presence.Activity)
}
