package presence

import (
	"context"
	"maps"
	"net/http"

	"redflag/api"
	"redflag/node/nodes"
)

const pathNewestSigned = "/v1/mesh/newest-signed"

// newestSigned returns the agents of this node that have seen the newest root and the newest targets.
func (g *Registry) newestSigned() map[string]api.SignedVersions {
	root, targets := &api.Presence{}, &api.Presence{}
	for _, p := range g.Here() {
		if p.Signed.Root > root.Signed.Root {
			root = p
		}
		if p.Signed.Targets > targets.Signed.Targets {
			targets = p
		}
	}
	newest := map[string]api.SignedVersions{root.AgentID: root.Signed, targets.AgentID: targets.Signed}
	delete(newest, "")
	return newest
}

// MeshNewestSigned returns the result of newestSigned to another node.
func (g *Registry) MeshNewestSigned(*http.Request) (any, error) { return g.newestSigned(), nil }

// NewestSigned returns the result of newestSigned of all nodes that answer.
func (g *Registry) NewestSigned(ctx context.Context) map[string]api.SignedVersions {
	all := g.newestSigned()
	for _, a := range nodes.Ask[map[string]api.SignedVersions](ctx, g.nodes, nodes.Request{Path: pathNewestSigned}) {
		maps.Copy(all, a.Value)
	}
	return all
}
