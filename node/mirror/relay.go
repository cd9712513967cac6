package mirror

import (
	"context"
	"errors"
	"net/http"

	"redflag/api"
	"redflag/node/access"
	"redflag/node/nodes"
	"redflag/node/web"
	"redflag/trust/pki"
)

// A node that fetches on demand passes some requests of its machines on to its supplier, which answers them as it
// would for an agent of its own region: with that agent's limits, and its authorization for a registry.

const pathRelay = "/v1/mesh/relay/"

// ErrNoSupplier means that this node has to answer a request by itself.
var ErrNoSupplier = errors.New("no node supplies this one")

// Relay posts the request of the agent in ctx to the supplier of a file, which key names.
func (m *Mirror) Relay(ctx context.Context, key, path string, in, out any) error {
	caller := access.Identity(ctx)
	if caller.Role != pki.RoleAgent || caller.Region != m.replica.Region {
		return ErrNoSupplier
	}
	supplier, ok := m.nodes.Supplier(key)
	if !ok {
		return ErrNoSupplier
	}
	return nodes.Client(m.rateLimited, supplier.MeshAddr).Do(ctx, http.MethodPost, pathRelay+caller.ID+path, in, out)
}

// Relayed returns the route at which a supplier answers the requests for a path of agents. A node that fetches on demand
// refuses them, so none is passed on twice.
func (m *Mirror) Relayed(path string, h web.Handler) web.Route {
	return web.On("POST "+pathRelay+"{agent}"+path, web.Nodes, func(r *http.Request) (any, error) {
		node := access.Identity(r.Context())
		agent, ok := m.replica.State().Agent(r.PathValue("agent"))
		if !ok || !agent.RevokedAt.IsZero() || agent.Region != node.Region || m.OnDemand() {
			return nil, api.Errorf(api.CodeDenied, "node %s may not ask for agent %.64q", node.ID, r.PathValue("agent"))
		}
		ctx := access.WithIdentity(r.Context(), pki.Identity{ID: agent.ID, Role: pki.RoleAgent, Region: m.replica.Region})
		out, err := h(r.WithContext(ctx))
		if api.CodeOf(err) == api.CodeUnavailable { // the caller takes that code for a break of its link, and asks again
			return nil, api.Errorf(api.CodeConflict, "node %s: %v", m.replica.ID, err)
		}
		return out, err
	})
}
