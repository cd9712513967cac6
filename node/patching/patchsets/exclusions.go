package patchsets

import (
	"net/http"

	"redflag/node/view"
	"redflag/node/web"
)

// Exclusions returns the exclusions in force for the selected machines, the oldest first.
func (p *PatchSets) Exclusions(r *http.Request) (any, error) {
	among, err := web.SelectorOf(r)
	if err != nil {
		return nil, err
	}
	v := view.Of(r.Context(), p.Replica)
	all := p.Replica.State().Exclusions(among)
	for i := range all {
		all[i].Acceptance = v.Exception(all[i].Acceptance)
	}
	return all, nil
}
