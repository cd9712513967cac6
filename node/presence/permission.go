package presence

import (
	"context"
	"net/http"
	"slices"

	"redflag/api"
	"redflag/node/nodes"
)

const pathMayNotPatch = "/v1/mesh/may-not-patch"

func (g *Registry) mayNotPatchHere(selector api.Selector) (agents []string) {
	g.EachOnline(selector, func(a *api.Agent, p *api.Presence) {
		if p.Readiness != nil && p.Readiness.MayNotPatch {
			agents = append(agents, a.ID)
		}
	})
	return agents
}

// MeshMayNotPatch returns the result of mayNotPatchHere to another node.
func (g *Registry) MeshMayNotPatch(_ *http.Request, selector api.Selector) (any, error) {
	return g.mayNotPatchHere(selector), nil
}

// MayNotPatch returns the selected online agents that lack the permission to install packages, sorted.
// Nodes up to 1.0.0 do not answer.
func (g *Registry) MayNotPatch(ctx context.Context, selector api.Selector) []string {
	all := g.mayNotPatchHere(selector)
	for _, a := range nodes.Ask[[]string](ctx, g.nodes, nodes.Request{Path: pathMayNotPatch, Body: selector, Quiet: true}) {
		all = append(all, a.Value...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}
