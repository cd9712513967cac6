package agents

import (
	"redflag/api"
	"redflag/node/web"
)

// Routes returns the routes of this package.
func (ag *Agents) Routes() []web.Route {
	return []web.Route{
		web.On("POST /v1/mesh/desired", web.Nodes, web.WithBody(ag.MeshDesired)),
		web.On("POST /v1/mesh/readiness", web.Nodes, web.WithBody(ag.MeshReadiness)),
		web.On("GET /v1/mesh/activities", web.Nodes, ag.MeshActivities),
		web.On("POST /v1/mesh/outdated", web.Nodes, web.WithBody(ag.MeshOutdated)),
		{Pattern: "GET /v1/agents", Caller: web.Operators, Sight: web.Scoped, Handler: web.With(web.PageLimit, ag.ListAgents), Doc: web.Doc{
			ID: "listAgents", Summary: "A page of agents",
			Out: web.Page[api.Agent]{}, Query: web.Paged("select", "search", "differing", "silent", "condition", "site", "sort", "scan", "caps"),
		}},
		{Pattern: "GET /v1/agent-counts", Caller: web.Operators, Sight: web.Scoped, Handler: web.With(web.SelectorOf, ag.SummarizeAgents), Doc: web.Doc{
			ID: "countAgents", Summary: "The number of agents that match a selector, by region and activity",
			Out: api.AgentSummary{}, Query: []string{"select"},
		}},
		{Pattern: "GET /v1/agent-readiness", Caller: web.Operators, Sight: web.Scoped, Handler: web.With(web.SelectorOf, ag.SummarizeReadiness), Doc: web.Doc{
			ID: "countReadiness", Summary: "The number of agents in each condition, by region",
			Out: []api.ReadinessCounts{}, Query: []string{"select"},
		}},
		{Pattern: "GET /v1/agent-updates", Caller: web.Operators, Sight: web.Scoped, Handler: web.With(web.SelectorOf, ag.SummarizeUpdates), Doc: web.Doc{
			ID: "listOutdated", Summary: "Outdated artifacts, with the number of affected agents",
			Out: []api.OutdatedArtifact{}, Query: []string{"select"},
		}},
		{Pattern: "GET /v1/agents/{id}", Caller: web.Operators, Sight: web.Scoped, Handler: ag.ShowAgent, Doc: web.Doc{
			ID: "getAgent", Summary: "One agent",
			Out: api.Agent{},
		}},
		{Pattern: "GET /v1/agents/{id}/desired", Caller: web.Operators, Sight: web.Scoped, Handler: ag.ShowDesired, Doc: web.Doc{
			ID: "getDesired", Summary: "The versions that an agent shall have, and why it does not have them",
			Out: []api.Desired{},
		}},
		{Pattern: "GET /v1/desired", Caller: web.Operators, Sight: web.Scoped, Handler: ag.ListDesired, Doc: web.Doc{
			ID: "listDesired", Summary: "The versions that agents shall have, by selector",
			Out: []api.Assignment{},
		}},
		{Pattern: "DELETE /v1/desired/{id}", Caller: web.Operators, Sight: web.Scoped, Handler: ag.Unassign, Doc: web.Doc{
			ID: "removeDesired", Summary: "Remove what a rollout has assigned. Agents keep the version that they have.",
		}},
		{Pattern: "PATCH /v1/agents/{id}/labels", Caller: web.Operators, Sight: web.Scoped, Handler: ag.LabelAgent, Doc: web.Doc{
			ID: "changeLabels", Summary: "Change the labels of an agent",
			In: api.LabelRequest{}, Out: api.Agent{},
		}},
		{Pattern: "PUT /v1/agents/{id}/region", Caller: web.Operators, Sight: web.Scoped, Handler: ag.MoveAgent, Doc: web.Doc{
			ID: "moveAgent", Summary: "Move an agent to another region",
			In: api.MoveRequest{}, Out: api.Agent{},
		}},
	}
}
