package patchsets

import (
	"redflag/api"
	"redflag/node/web"
)

// Routes returns the routes of this package.
func (p *PatchSets) Routes() []web.Route {
	return []web.Route{
		web.On("GET /v1/mesh/patchsets", web.Nodes, p.MeshState),
		{Pattern: "GET /v1/patchsets", Caller: web.Operators, Sight: web.Scoped, Handler: p.List, Doc: web.Doc{
			ID: "listPatchSets", Summary: "The newest approved patch sets, and how far each region has their files",
			Out: []api.PatchSetStatus{},
		}},
		{Pattern: "POST /v1/patchsets/draft", Caller: web.Operators, Handler: web.WithBody(p.Draft), Doc: web.Doc{
			ID: "draftPatchSet", Summary: "Freeze the package sources of machines, and list the updates that they lack. Repeat the request until the answer is ready.",
			In: api.PatchDraftRequest{}, Out: api.PatchDraft{}, Query: []string{querySHA512},
		}},
		{Pattern: "GET /v1/patchsets/files/{sha256}", Caller: web.Operators, Handler: p.File, Doc: web.Doc{
			ID: "getFrozenFile", Summary: "An index or a list of packages from a draft",
		}},
		{Pattern: "PUT /v1/patchsets/proposal", Caller: web.Runners, Handler: p.Propose, MaxBody: api.MaxPatchSet, Doc: web.Doc{
			ID: "proposePatchSet", Summary: "Give the nodes a patch set that is not signed yet, for machines to rehearse. The answer names it.",
			Out: api.Content{},
		}},
	}
}
