package metadata

import (
	"bytes"
	"maps"
	"net/http"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
)

// UpdateRole replaces the file of one role below the root. Whoever may publish may do that too, because a publication
// replaces the same file.
func (md *Metadata) UpdateRole(r *http.Request, req api.RoleUpdate) (any, error) {
	if md.replica.State().Level() < state.LevelWithdrawals {
		return nil, tooOld()
	}
	if len(req.Targets) == 0 {
		return nil, api.Errorf(api.CodeInvalid, "no metadata was given")
	}
	if role := r.PathValue("role"); role != state.RoleTargets {
		return md.Update(r, api.TrustUpdate{Roles: map[string][]byte{role: req.Targets}})
	}
	return md.Update(r, api.TrustUpdate{Targets: req.Targets})
}

// checkLevel refuses a limit or a withdrawal that some node would ignore.
func (md *Metadata) checkLevel(req api.TrustUpdate) error {
	if md.replica.State().Level() >= state.LevelWithdrawals {
		return nil
	}
	for _, file := range append(slices.Collect(maps.Values(req.Roles)), req.Targets) {
		if bytes.Contains(file, []byte(`"x-redflag-patch-sets-only"`)) || bytes.Contains(file, []byte(`"x-redflag-withdrawn"`)) {
			return tooOld()
		}
	}
	return nil
}

func tooOld() error {
	return api.Errorf(api.CodeConflict, "some nodes are too old for withdrawals, and for roles that sign only patch sets").WithHint("upgrade all nodes first: redflag nodes")
}
