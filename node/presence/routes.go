package presence

import (
	"redflag/node/longpoll"
	"redflag/node/web"
)

// Routes returns the routes of this package.
func (g *Registry) Routes() []web.Route {
	return []web.Route{
		web.On("POST /v1/mesh/presence", web.Nodes, web.WithBody(g.MeshFind)),
		web.On("POST "+pathOnlineCounts, web.Nodes, web.WithBody(g.MeshOnline)),
		web.On("GET "+pathOnlineSet, web.Nodes, longpoll.Changed(lookPause, g.MeshOnlineSet)),
		web.On("GET /v1/mesh/online-ids", web.Nodes, g.MeshOnlineIDs),
		web.On("POST "+pathSightings, web.Nodes, web.WithBody(g.MeshSightings)),
		web.On("GET "+pathNewestSigned, web.Nodes, g.MeshNewestSigned),
		web.On("POST "+pathNoSafetyNet, web.Nodes, web.WithBody(g.MeshNoSafetyNet)),
		web.On("POST "+pathMayNotPatch, web.Nodes, web.WithBody(g.MeshMayNotPatch)),
		web.On("POST /v1/mesh/holders", web.Nodes, web.WithBody(g.MeshHolders)),
	}
}
