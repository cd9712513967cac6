package presence

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/node/nodes"
)

// An agent is online if its last poll is at most missedPolls idle intervals and onlineGrace ago.
const (
	missedPolls = 3
	onlineGrace = 10 * time.Second
)

// isOnline reports whether an agent with this last poll and idle interval is online. A busy node may
// have told the agent to poll later than the idle interval.
func isOnline(p *api.Presence, idle time.Duration) bool {
	return time.Since(p.LastPoll) <= max(missedPolls*idle, time.Duration(p.NextPoll))+onlineGrace
}

// withSilence returns p with the activity silent if the agent is not online.
func withSilence(p *api.Presence, idle time.Duration) *api.Presence {
	if p == nil || isOnline(p, idle) {
		return p
	}
	silent := *p
	silent.Activity = api.ActivitySilent
	return &silent
}

// pathOnlineCounts is the route at which nodes count online agents.
const pathOnlineCounts = "/v1/mesh/online-counts"

// Counts is the number of online agents, by region and activity.
type Counts map[string]map[api.Activity]int

// CountHere counts the online agents of this node that match a selector.
func (g *Registry) CountHere(selector api.Selector) Counts {
	out := Counts{}
	g.EachOnline(selector, func(a *api.Agent, p *api.Presence) {
		if out[a.Region] == nil {
			out[a.Region] = map[api.Activity]int{}
		}
		out[a.Region][cmp.Or(p.Activity, api.ActivityIdle)]++
	})
	return out
}

// EachOnline calls f for each online agent of this node that matches a selector.
func (g *Registry) EachOnline(selector api.Selector, f func(*api.Agent, *api.Presence)) {
	idle := g.pollIdle()
	polled := g.Here()
	if len(polled) == 0 {
		return
	}
	g.replica.State().EachAgent(func(a *api.Agent) {
		p, ok := polled[a.ID]
		if ok && selector.Matches(a) && isOnline(p, idle(a)) {
			f(a, p)
		}
	})
}

// pollIdle returns a function that returns the idle poll interval of an agent. Usually all agents
// have the same one. Only otherwise are the settings of each agent evaluated, which takes longer.
func (g *Registry) pollIdle() func(*api.Agent) time.Duration {
	differs := slices.ContainsFunc(g.replica.State().SettingsLayers(), func(v api.SettingValue) bool {
		return v.Key == api.SettingPollIdle && v.Layer.String() != string(api.LayerCluster)
	})
	if !differs {
		idle := g.replica.State().Settings().Duration(api.SettingPollIdle)
		return func(*api.Agent) time.Duration { return idle }
	}
	return func(a *api.Agent) time.Duration {
		return g.replica.State().SettingsFor(a.Target()).Duration(api.SettingPollIdle)
	}
}

// MeshOnline returns the result of CountHere to another node.
func (g *Registry) MeshOnline(_ *http.Request, selector api.Selector) (any, error) {
	return g.CountHere(selector), nil
}

// CountEverywhere counts the online agents of all nodes.
func (g *Registry) CountEverywhere(ctx context.Context, selector api.Selector) Counts {
	all := g.CountHere(selector)
	for _, a := range nodes.Ask[Counts](ctx, g.nodes, nodes.Request{Path: pathOnlineCounts, Body: selector}) {
		for region, activities := range a.Value {
			if all[region] == nil {
				all[region] = map[api.Activity]int{}
			}
			for activity, c := range activities {
				all[region][activity] += c
			}
		}
	}
	return all
}

// onlineHere returns the IDs of the online agents of this node.
func (g *Registry) onlineHere() []string {
	ids := []string{}
	g.EachOnline(api.Selector{All: true}, func(a *api.Agent, _ *api.Presence) { ids = append(ids, a.ID) })
	return ids
}

// MeshOnlineIDs returns the result of onlineHere to another node.
func (g *Registry) MeshOnlineIDs(*http.Request) (any, error) { return g.onlineHere(), nil }

// OnlineIDs returns the IDs of the online agents of all nodes, once for each node at which an agent is online.
func (g *Registry) OnlineIDs(ctx context.Context) []string {
	ids := g.onlineHere()
	for _, a := range nodes.Ask[[]string](ctx, g.nodes, nodes.Request{Path: "/v1/mesh/online-ids"}) {
		ids = append(ids, a.Value...)
	}
	return ids
}
