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
		{Pattern: "GET /v1/patchsets/blocks", Caller: web.Operators, Sight: web.Scoped, Handler: p.Blocks, Doc: web.Doc{
			ID: "listPatchBlocks", Summary: "The package versions that stopped patch sets block, with the failures. A resume of the stopped rollout releases them.",
			Out: []api.PatchBlock{}, Query: []string{"select"},
		}},
		{Pattern: "GET /v1/exclusions", Caller: web.Operators, Sight: web.Scoped, Handler: p.Exclusions, Doc: web.Doc{
			ID: "listExclusions", Summary: "The exclusions in force. They are created and ended as acceptances.",
			Out: []api.Exclusion{}, Query: []string{"select"},
		}},
		{Pattern: "GET /v1/patchsets/days", Caller: web.Operators, Handler: p.Days, Doc: web.Doc{
			ID: "listPatchDays", Summary: "The last proved patch day of each policy, and the machines that have enrolled or returned since",
			Out: []api.PatchDay{},
		}},
		{Pattern: "POST /v1/patchsets/days/{id}/seen", Caller: web.Runners, Handler: web.WithBody(p.SeeLate), Doc: web.Doc{
			ID: "seeLateMachines", Summary: "Say that a run of a policy has seen the scans of late machines, so that they no longer wait for one",
			In: api.SeenLateRequest{}, Out: api.SeenLateRequest{},
		}},
		{Pattern: "GET /v1/policies", Caller: web.Operators, Sight: web.Scoped, Handler: web.With(web.SelectorOf, p.Policies), Doc: web.Doc{
			ID: "listPolicies", Summary: "The standing policies that runs have reported, with their last results and next dates",
			Out: []api.PolicyStatus{}, Query: []string{"select"},
		}},
		{Pattern: "PUT /v1/policies/{name}/report", Caller: web.Runners, Handler: web.WithBody(p.ReportPolicy), Doc: web.Doc{
			ID: "reportPolicy", Summary: "Say how a run of a policy has ended, and when its next dates are. Nodes never start a run.",
			In: api.PolicyReport{}, Out: api.PolicyReport{},
		}},
		{Pattern: "GET /v1/policies/{name}", Caller: web.Operators, Handler: p.Policy, Doc: web.Doc{
			ID: "getPolicy", Summary: "A policy with its file, as its timer has signed it. The reader must verify the signature.",
			Out: api.PolicyStatus{},
		}},
		{Pattern: "POST /v1/policies/{name}/pause", Caller: web.Runners, Handler: web.WithBody(p.PausePolicy), Doc: web.Doc{
			ID: "pausePolicy", Summary: "Tell the timer of a policy to approve nothing. No package is blocked, and rollouts go on.",
			In: api.PausePolicyRequest{}, Out: api.PolicyStatus{},
		}},
		{Pattern: "POST /v1/policies/{name}/resume", Caller: web.Runners, Handler: p.ResumePolicy, Doc: web.Doc{
			ID: "resumePolicy", Summary: "End the pause of a policy. Its next run deals with the last date, if no run has.",
			Out: api.PolicyStatus{},
		}},
		{Pattern: "DELETE /v1/policies/{name}", Caller: web.Runners, Handler: p.RemovePolicy, Doc: web.Doc{
			ID: "removePolicy", Summary: "Forget a policy, with its file and its pause. With path, only if the caller has reported it from that file.",
			Query: []string{"path"},
		}},
		{Pattern: "POST /v1/patchsets/draft", Caller: web.Operators, Sight: web.Scoped, Handler: web.WithBody(p.Draft), Doc: web.Doc{
			ID: "draftPatchSet", Summary: "Freeze the repositories of machines, and list their missing updates. Repeat the request until the answer is ready.",
			In: api.PatchDraftRequest{}, Out: api.PatchDraft{}, Query: []string{"sha512"},
		}},
		{Pattern: "GET /v1/patchsets/files/{sha256}", Caller: web.Operators, Sight: web.Scoped, Handler: p.File, Doc: web.Doc{
			ID: "getFrozenFile", Summary: "An index or a list of packages from a draft",
		}},
		{Pattern: "PUT /v1/patchsets/proposal", Caller: web.Runners, Sight: web.Common, Handler: p.Propose, MaxBody: api.MaxPatchSet, Doc: web.Doc{
			ID: "proposePatchSet", Summary: "Give the nodes a patch set that is not signed yet, for a dry run on machines. The answer names it.",
			Out: api.Content{},
		}},
	}
}
