package patchsets

import (
	"net/http"

	"redflag/api"
	"redflag/node/view"
	"redflag/node/web"
)

// Blocks returns the blocks that hold for the selected machines, the oldest first.
func (p *PatchSets) Blocks(r *http.Request) (any, error) {
	among, err := web.SelectorOf(r)
	if err != nil {
		return nil, err
	}
	v := view.Of(r.Context(), p.Replica)
	blocks := []api.PatchBlock{}
	for _, b := range p.Replica.State().Blocks(&among) {
		if seen, ok := v.Block(b); ok {
			blocks = append(blocks, seen)
		}
	}
	return blocks, nil
}
