package nodes

import (
	"redflag/api"
	"redflag/node/web"
)

// Routes returns the routes of this package.
func (n *Nodes) Routes() []web.Route {
	return []web.Route{
		web.On("POST /v1/mesh/propose", web.Nodes, n.HandleForward),
		web.On("GET "+pathRoundTrips, web.Nodes, n.MeshRoundTrips),
		{Pattern: "GET /v1/nodes", Caller: web.Operators, Handler: n.List, Doc: web.Doc{
			ID: "listNodes", Summary: "All nodes",
			Out: []api.Node{},
		}},
		{Pattern: "GET /v1/regions", Caller: web.Operators, Handler: n.Regions, Doc: web.Doc{
			ID: "listRegions", Summary: "All regions with their coordinators",
			Out: []api.Region{},
		}},
		{Pattern: "DELETE /v1/nodes/{id}", Caller: web.Operators, Handler: n.Remove, Doc: web.Doc{
			ID: "removeNode", Summary: "Remove a node from the cluster and revoke its key. stolen=true also removes a running node; since is when the thief may have had it first.",
			Query: []string{"stolen", "since"},
		}},
	}
}
