package logs

import (
	"redflag/api"
	"redflag/node/web"
)

// Routes returns the routes of this package.
func (l *Logs) Routes() []web.Route {
	return []web.Route{
		web.On("POST /v1/agents/{id}/logs", web.Agents, l.Take),
		web.On("POST /v1/mesh/logs", web.Nodes, web.WithBody(l.FindHere)),
		{Pattern: "GET /v1/logs", Caller: web.Operators, Sight: web.Scoped, Handler: l.Find, Doc: web.Doc{
			ID: "searchLogs", Summary: "Log lines of all nodes and agents, in chronological order",
			Out: api.LogPage{}, Query: web.Paged("correlation", "agent", "node", "since", "until", "grep", "level", "order"),
		}},
	}
}
