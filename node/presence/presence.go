package presence

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/nodes"
	"redflag/node/replica"
)

// Registry has the last poll of each agent. It is safe for concurrent use.
type Registry struct {
	replica   *replica.Replica
	nodes     *nodes.Nodes
	log       hclog.Logger
	last      *lastPolls
	copies    copies
	misses    misses
	startedAt time.Time
}

// New returns an empty Registry. The next polls of the agents fill it.
func New(r *replica.Replica, n *nodes.Nodes, log hclog.Logger) *Registry {
	return &Registry{replica: r, nodes: n, log: log, last: newLastPolls(), startedAt: time.Now()}
}

// Sweep deletes what is known about agents that no longer poll this node.
func (g *Registry) Sweep(now time.Time) {
	g.last.sweep(now)
	g.copies.sweep(now)
	g.misses.sweep(g.last)
}

// Put replaces the last poll of an agent. The caller must not change p afterwards.
func (g *Registry) Put(p *api.Presence) {
	g.noteWindows(g.replica.State(), g.last.one(p.AgentID), p)
	g.last.put(p)
}

// Last returns the last poll that this node has received from an agent, or nil. The caller must
// not change it.
func (g *Registry) Last(agentID string) *api.Presence { return g.last.one(agentID) }

// Here returns the last poll of every agent that polls this node, by agent ID. The caller must
// not change the values.
func (g *Registry) Here() map[string]*api.Presence { return byAgent(g.last.all()) }

// Polls is Here for a caller that needs no lookups.
func (g *Registry) Polls() []*api.Presence { return g.last.all() }

// Query selects agents by their IDs, or those that are working on a rollout.
type Query struct {
	Agents  []string `json:"agents,omitempty"`
	Rollout string   `json:"rollout,omitempty"`
}

// find returns the last polls that this node has received, by agent ID.
func (g *Registry) find(q Query) map[string]*api.Presence {
	if q.Rollout == "" {
		return g.last.get(q.Agents)
	}
	return byAgent(slices.DeleteFunc(g.last.all(), func(p *api.Presence) bool {
		return !slices.ContainsFunc(p.Progress, func(pr api.Progress) bool {
			rollout, _, _ := api.SplitCommandID(pr.CommandID)
			return rollout == q.Rollout
		})
	}))
}

// MeshFind returns the result of find to another node.
func (g *Registry) MeshFind(_ *http.Request, q Query) (any, error) {
	return g.find(q), nil
}

// Everywhere returns the last polls of agents at all nodes, by agent ID.
func (g *Registry) Everywhere(ctx context.Context, q Query) map[string]*api.Presence {
	merged := g.find(q)
	if q.Rollout == "" && len(q.Agents) == 0 {
		return merged
	}
	for _, there := range g.ask(ctx, q) {
		mergeNewer(merged, there)
	}
	return merged
}

// Elsewhere returns the last polls of an agent at the other nodes that answer.
func (g *Registry) Elsewhere(ctx context.Context, agentID string) (polls []*api.Presence) {
	for _, there := range g.ask(ctx, Query{Agents: []string{agentID}}) {
		if p := there[agentID]; p != nil {
			polls = append(polls, p)
		}
	}
	return polls
}

// ask returns the results of find at the other nodes.
func (g *Registry) ask(ctx context.Context, q Query) (found []map[string]*api.Presence) {
	for _, a := range nodes.Ask[map[string]*api.Presence](ctx, g.nodes, nodes.Request{Path: "/v1/mesh/presence", Body: q}) {
		found = append(found, a.Value)
	}
	return found
}

// Version names a version of an artifact.
type Version struct {
	Artifact string `json:"artifact"`
	Version  string `json:"version"`
}

// holders returns which agents this node has seen, and which of them have a version.
func (g *Registry) holders(v Version) (state.Holders, error) {
	var have, seen, first []string
	for id, p := range g.Here() {
		seen = append(seen, id)
		i := slices.IndexFunc(p.Installed, func(in api.Installed) bool { return in.Name == v.Artifact && in.Version == v.Version })
		if i < 0 {
			continue
		}
		have = append(have, id)
		if p.Installed[i].Previous == "" {
			first = append(first, id)
		}
	}
	var out state.Holders
	var err error
	if out.Have, err = g.replica.State().AgentSet(have); err != nil {
		return out, err
	}
	if out.First, err = g.replica.State().AgentSet(first); err != nil {
		return out, err
	}
	out.Seen, err = g.replica.State().AgentSet(seen)
	return out, err
}

// MeshHolders returns the result of holders to another node.
func (g *Registry) MeshHolders(_ *http.Request, v Version) (any, error) {
	return g.holders(v)
}

// Holders returns, for each node that answers, which agents have a version according to their last
// polls.
func (g *Registry) Holders(ctx context.Context, v Version) ([]state.Holders, error) {
	here, err := g.holders(v)
	if err != nil {
		return nil, err
	}
	all := []state.Holders{here}
	for _, a := range nodes.Ask[state.Holders](ctx, g.nodes, nodes.Request{Path: "/v1/mesh/holders", Body: v}) {
		all = append(all, a.Value)
	}
	return all, nil
}

// AddTo adds the last poll to each agent. Agents that are not online get the activity silent.
func (g *Registry) AddTo(ctx context.Context, agents []api.Agent) {
	ids := make([]string, len(agents))
	for i := range agents {
		ids[i] = agents[i].ID
	}
	seen, idle := g.Everywhere(ctx, Query{Agents: ids}), g.pollIdle()
	for i := range agents {
		agents[i].Presence = withSilence(seen[agents[i].ID], idle(&agents[i]))
	}
}
