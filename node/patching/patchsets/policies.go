package patchsets

import (
	"net/http"
	"time"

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

// Policy returns a policy with its signed file.
func (p *PatchSets) Policy(r *http.Request) (any, error) {
	status, ok := p.Replica.State().Policy(r.PathValue("name"), time.Now())
	if !ok {
		return nil, state.NoPolicyError(r.PathValue("name"))
	}
	return status, nil
}

// PausePolicy pauses a policy.
func (p *PatchSets) PausePolicy(r *http.Request, req api.PausePolicyRequest) (any, error) {
	return p.changePause(r, state.PausePolicy{Reason: req.Reason})
}

// ResumePolicy ends the pause of a policy.
func (p *PatchSets) ResumePolicy(r *http.Request) (any, error) {
	return p.changePause(r, state.PausePolicy{Resume: true})
}

func (p *PatchSets) changePause(r *http.Request, entry state.PausePolicy) (any, error) {
	entry.Name = r.PathValue("name")
	entry.By = access.OperatorID(r)
	if _, err := p.Replica.Propose(r.Context(), state.TypePausePolicy, entry); err != nil {
		return nil, err
	}
	return p.Policy(r)
}

// RemovePolicy makes the cluster forget a policy.
func (p *PatchSets) RemovePolicy(r *http.Request) (any, error) {
	entry := state.RemovePolicy{Name: r.PathValue("name"), By: access.OperatorID(r), File: r.URL.Query().Get("path")}
	_, err := p.Replica.Propose(r.Context(), state.TypeRemovePolicy, entry)
	return nil, err
}
