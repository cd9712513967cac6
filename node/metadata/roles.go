package metadata

import (
	"net/http"

	"redflag/api"
	"redflag/consensus/state"
)

// UpdateRole replaces the file of one role below the root. Whoever may publish may do that too, because a publication
// replaces the same file.
func (md *Metadata) UpdateRole(r *http.Request, req api.RoleUpdate) (any, error) {
	if len(req.Targets) == 0 {
		return nil, api.Errorf(api.CodeInvalid, "no metadata was given")
	}
	if role := r.PathValue("role"); role != state.RoleTargets {
		return md.Update(r, api.TrustUpdate{Roles: map[string][]byte{role: req.Targets}})
	}
	return md.Update(r, api.TrustUpdate{Targets: req.Targets})
}
