package patchsets

import (
	"net/http"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/access"
	"redflag/node/view"
)

// Policies returns the policies for the selected machines.
func (p *PatchSets) Policies(r *http.Request, among api.Selector) (any, error) {
	return view.Of(r.Context(), p.Replica).Policies(among), nil
}

// ReportPolicy records what a run says about its policy.
func (p *PatchSets) ReportPolicy(r *http.Request, report api.PolicyReport) (any, error) {
	entry := state.ReportPolicy{Name: r.PathValue("name"), By: access.OperatorID(r), Report: report}
	_, err := p.Replica.Propose(r.Context(), state.TypeReportPolicy, entry)
	return report, err
}
