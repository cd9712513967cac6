package patchsets

import (
	"context"

	"golang.org/x/sync/errgroup"

	"redflag/api"
)

// fromBase gives a draft the indexes of an approved set, and returns what the machines lack of them. Scans supply only
// the names, so no machine can bring a version forward.
func (p *PatchSets) fromBase(ctx context.Context, req api.PatchDraftRequest, out *api.PatchDraft) (*missingUpdates, error) {
	base, err := p.ApprovedVersion(req.Base)
	if err != nil {
		return nil, err
	}
	for _, c := range base.IndexFiles() {
		if err := p.Mirror.Keep(ctx, c); err != nil {
			return nil, api.Errorf(api.CodeUnavailable, "node %s is missing a package list of %s: %v", p.Replica.ID, req.Base, err).
				WithHint("redflag patches sets shows which regions have its files; otherwise the updates wait for the next date")
		}
	}
	out.Set.Frozen = base.Frozen
	out.Set.Indexes = base.Indexes
	offered, err := readCatalog(base.Indexes, p.missingUpdates(req.Selector, nil), p.Mirror.Content)
	if err != nil {
		return nil, err
	}
	lacks := p.missingUpdates(req.Selector, offered.updatesOf)
	offered.offerTo(lacks)
	draftFiles{Mirror: p.Mirror}.identify(ctx, lacks, p.Logger)
	markGone(ctx, lacks, p.Mirror.Keep)
	return lacks, nil
}

// markGone finds the updates whose files neither a node nor their source has any more. One of them would fail the
// whole set. After other errors the nodes try again.
func markGone(ctx context.Context, lacks *missingUpdates, fetch func(context.Context, api.Content) error) {
	var work errgroup.Group
	work.SetLimit(maxWorkers)
	for _, u := range lacks.updates {
		if u.file.SHA256 == "" {
			continue
		}
		work.Go(func() error {
			u.gone = api.CodeOf(fetch(ctx, u.file)) == api.CodeNotFound
			return nil
		})
	}
	_ = work.Wait() // the goroutines return no errors
}
