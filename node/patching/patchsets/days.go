package patchsets

import (
	"net/http"

	"redflag/api"
	"redflag/consensus/state"
)

// Days returns the last proved patch day of each policy, with its late machines.
func (p *PatchSets) Days(*http.Request) (any, error) { return p.Replica.State().PatchDays(), nil }

// SeeLate ends the wait of late machines for a run of their policy.
func (p *PatchSets) SeeLate(r *http.Request, req api.SeenLateRequest) (any, error) {
	_, err := p.Replica.Propose(r.Context(), state.TypeSeeLate, state.SeeLate{Rollout: r.PathValue("id"), Agents: req.Agents})
	return req, err
}
