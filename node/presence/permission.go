package presence

import (
	"context"
	"net/http"
	"slices"

	"redflag/api"
	"redflag/node/nodes"
)

const pathMayNotPatch = "/v1/mesh/may-not-patch"

// maxConfirmed is the number of agents whose last polls MayNotPatch fetches from all nodes.
const maxConfirmed = 1000

func mayNotPatch(p *api.Presence) bool {
	return p != nil && p.Readiness != nil && p.Readiness.MayNotPatch
}

func (g *Registry) mayNotPatchHere(selector api.Selector) (agents []string) {
	polled := g.Here()
	g.replica.State().EachAgent(func(a *api.Agent) {
		if mayNotPatch(polled[a.ID]) && a.RevokedAt.IsZero() && selector.Matches(a) {
			agents = append(agents, a.ID)
		}
	})
	return agents
}

// MeshMayNotPatch returns the result of mayNotPatchHere to another node.
func (g *Registry) MeshMayNotPatch(_ *http.Request, selector api.Selector) (any, error) {
	return g.mayNotPatchHere(selector), nil
}

// MayNotPatch returns the selected agents that lacked the permission to install packages at their last poll, sorted.
func (g *Registry) MayNotPatch(ctx context.Context, selector api.Selector) []string {
	all := g.mayNotPatchHere(selector)
	for _, a := range nodes.Ask[[]string](ctx, g.nodes, nodes.Request{Path: pathMayNotPatch, Body: selector, Quiet: true}) {
		all = append(all, a.Value...)
	}
	slices.Sort(all)
	all = slices.Compact(all)
	// An agent may have got the permission since, and poll another node.
	newest := g.Everywhere(ctx, Query{Agents: all[:min(len(all), maxConfirmed)]})
	return slices.DeleteFunc(all, func(id string) bool { return newest[id] != nil && !mayNotPatch(newest[id]) })
}
