package patchsets

import (
	"context"
	"net/http"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/node/view"
	"redflag/node/web"
)

// Exclusions returns the exclusions in force for the selected machines, the oldest first.
func (p *PatchSets) Exclusions(r *http.Request) (any, error) {
	among, err := web.SelectorOf(r)
	if err != nil {
		return nil, err
	}
	ctx := r.Context()
	v := view.Of(ctx, p.Replica)
	all := p.Replica.State().Exclusions(among, func() *roaring.Bitmap { return p.tooOldToExclude(ctx, among) })
	for i := range all {
		all[i].Acceptance = v.Exception(all[i].Acceptance)
		all[i].Waiting = slices.DeleteFunc(all[i].Waiting, func(id string) bool {
			_, err := v.Rollout(id)
			return err != nil && !v.Whole()
		})
	}
	return all, nil
}

// tooOldToExclude returns the selected agents that no node has seen with a version that obeys exclusions. It lacks
// those that no node has seen at all.
func (p *PatchSets) tooOldToExclude(ctx context.Context, among api.Selector) *roaring.Bitmap {
	old := roaring.New()
	current := roaring.New()
	for _, sightings := range p.Presence.SightingsEverywhere(ctx, among) {
		for _, group := range sightings.Agents {
			if group.Value.Protocol < protocol.Exclusions {
				group.Each(old.Add)
			} else {
				group.Each(current.Add)
			}
		}
	}
	return roaring.AndNot(old, current)
}
