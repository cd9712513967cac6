package access

import (
	"redflag/api"
	"redflag/node/web"
)

// Routes returns the routes of operators.
func (g *Guard) Routes() []web.Route {
	return []web.Route{
		{Pattern: "POST /v1/operators/recover", Caller: web.Anybody, Handler: web.WithBody(g.RecoverOperator), Doc: web.Doc{
			ID: "recoverOperator", Summary: "Create an admin that the offline root keys have signed, if no other admin is left",
			In: api.RecoverOperatorRequest{}, Out: api.Operator{},
		}},
		{Pattern: "GET /v1/operators/self", Caller: web.Operators, Sight: web.Common, Handler: g.Whoami, Doc: web.Doc{
			ID: "getSelf", Summary: "The operator that sends the request",
			Out: api.Whoami{},
		}},
		{Pattern: "GET /v1/operators", Caller: web.Operators, Handler: g.ListOperators, Doc: web.Doc{
			ID: "listOperators", Summary: "All operators",
			Out: []api.Operator{},
		}},
		{Pattern: "POST /v1/operators", Caller: web.Operators, Handler: web.WithBody(g.CreateOperator), Doc: web.Doc{
			ID: "createOperator", Summary: "Create an operator with the public half of its key",
			In: api.CreateOperatorRequest{}, Out: api.Operator{},
		}},
		{Pattern: "POST /v1/operators/{id}/extend", Caller: web.Operators, Handler: web.WithBody(g.ExtendOperator), Doc: web.Doc{
			ID: "extendOperator", Summary: "Extend a key or token that was created for a year, without replacing it",
			In: api.ExtendOperatorRequest{}, Out: api.Operator{},
		}},
		{Pattern: "DELETE /v1/operators/{id}", Caller: web.Operators, Handler: g.RevokeOperator, Doc: web.Doc{
			ID: "revokeOperator", Summary: "Revoke an operator's key or token, or end a person's sessions. Warnings name what is left.",
			Out: api.RevokeOperatorResponse{},
		}},
		{Pattern: "POST /v1/operators/self/upgrade", Caller: web.Operators, Sight: web.Common, Handler: web.WithBody(g.UpgradeOperator), Doc: web.Doc{
			ID: "upgradeSelf", Summary: "Replace an API token from a version without keys by a key",
			In: api.UpgradeOperatorRequest{},
		}},
	}
}

// Routes returns the routes of the audit log.
func (a *Audit) Routes() []web.Route {
	return []web.Route{
		{Pattern: "GET /v1/audit", Caller: web.Operators, Handler: a.List, Doc: web.Doc{
			ID: "listAuditRecords", Summary: "A page of the audit log, oldest first, or newest first with newest=true",
			Out: web.Page[api.AuditRecord]{}, Query: web.Paged("newest", "who", "action", "since"),
		}},
	}
}
