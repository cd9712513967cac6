package swarms

import (
	"redflag/api"
	"redflag/node/web"
)

// Routes returns the routes of this package.
func (t *Tracker) Routes() []web.Route {
	return []web.Route{
		web.On("POST /v1/swarm/{hash}/announce", web.Agents, t.Announce),
		web.On("GET /v1/swarm/{hash}/data", web.Agents, t.DataRange),
		web.On("GET /v1/swarm/{hash}/info", web.Agents, t.Info),
		web.On("GET /v1/swarm/{hash}/complete", web.Agents, t.Complete),
		web.On("GET /v1/mesh/swarms/{hash}", web.Nodes, t.MeshSwarm),
		web.On("POST /v1/mesh/swarms/{hash}/announce", web.Nodes, t.MeshAnnounce),
		web.On("GET /v1/mesh/swarms/{hash}/wan-fetcher", web.Nodes, t.MeshFetcher),
		{Pattern: "GET /v1/rollouts/{id}/swarm", Caller: web.Operators, Handler: t.ShowSwarm, Doc: web.Doc{
			ID: "getSwarm", Summary: "The swarm of a rollout's payload: progress, sources and rates of each member",
			Out: api.Swarm{},
		}},
	}
}
