package metadata

import (
	"redflag/api"
	"redflag/node/web"
)

// Routes returns the routes of this package.
func (m *Metadata) Routes() []web.Route {
	return []web.Route{
		web.On("GET /v1/tuf/{file}", web.Members, m.File),
		{Pattern: "GET /v1/tuf/{file}", Caller: web.Operators, Handler: m.File, Doc: web.Doc{
			ID: "getMetadataFile", Summary: "A file of the signed TUF metadata",
			Out: map[string]any{},
		}},
		{Pattern: "GET /v1/trust", Caller: web.Operators, Handler: m.Status, Doc: web.Doc{
			ID: "getTrust", Summary: "The current versions of the signed metadata",
			Out: api.TrustStatus{},
		}},
		{Pattern: "PUT /v1/trust", Caller: web.Operators, Handler: web.WithBody(m.Update), Doc: web.Doc{
			ID: "updateTrust", Summary: "Replace signed metadata with newer versions",
			In: api.TrustUpdate{},
		}},
		{Pattern: "GET /v1/trust/roles/{role}", Caller: web.Runners, Sight: web.Scoped, Handler: m.Role, Doc: web.Doc{
			ID: "getRole", Summary: "The metadata of a delegated role, on which its next publication builds",
			Out: api.RoleStatus{}, Query: []string{"key_id"},
		}},
		{Pattern: "PUT /v1/trust/roles/{role}", Caller: web.Operators, Handler: web.WithBody(m.UpdateRole), Doc: web.Doc{
			ID: "updateRole", Summary: "Replace the metadata of targets or of a delegated role: renew it, or withdraw versions",
			In: api.RoleUpdate{},
		}},
		{Pattern: "POST /v1/trust/online-key", Caller: web.Operators, Handler: m.NextOnlineKey, Doc: web.Doc{
			ID: "createOnlineKey", Summary: "Create the next online key, for a new root to name",
			Out: map[string]any{},
		}},
	}
}
