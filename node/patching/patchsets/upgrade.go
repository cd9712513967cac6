package patchsets

import (
	"context"
	"maps"
	"slices"
	"strings"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/debrelease"
)

// forUpgrade gives a draft the indexes that the machines would use after an upgrade to another release. The result
// has no updates, because scans know nothing of that release.
func (p *PatchSets) forUpgrade(ctx context.Context, req api.PatchDraftRequest, out *api.PatchDraft, progress func(done, total int)) (*missingUpdates, error) {
	rewriter := debrelease.Rewriter{From: debrelease.Previous(req.Release), To: req.Release, Official: p.mirrorsOfDebian(ctx)}
	region := p.selected(req.Selector)
	lacks := newMissingUpdates(len(region))
	out.NotUpgraded = map[string][]string{}
	p.Replica.State().EachScan(func(id string, scan *api.Inventory, patches []*state.Patch) {
		if region[id] == "" {
			return
		}
		lacks.scanned++
		if err := debrelease.Check(scan.OS.ID, debrelease.Codename(scan.OS.Version), req.Release); err != nil {
			out.NotUpgraded[err.Error()] = some(out.NotUpgraded[err.Error()], id)
			return
		}
		lacks.join(id, scan, patches)
		for _, index := range Rewritten(scan.Indexes, rewriter) {
			lacks.addSource(id, scan.OS, index)
		}
	})
	if len(lacks.groups) == 0 && len(out.NotUpgraded) > 0 {
		return nil, noneToUpgrade(out.NotUpgraded)
	}
	if err := p.freeze(ctx, draftFiles{Mirror: p.Mirror}, lacks, &out.Set, progress); err != nil {
		return nil, err
	}
	return lacks, nil
}

// Rewritten returns the package sources of a scan as they are after a release upgrade.
func Rewritten(indexes []api.PackageIndex, rewriter debrelease.Rewriter) (out []api.PackageIndex) {
	for _, index := range indexes {
		next := api.PackageIndex{URL: rewriter.Index(index.URL)}
		for _, list := range index.Lists {
			next.Lists = append(next.Lists, rewriter.List(list))
		}
		out = append(out, next)
	}
	return out
}

// mirrorsOfDebian returns a debrelease.Rewriter.Official that asks each source once.
func (p *PatchSets) mirrorsOfDebian(ctx context.Context) func(uri, suite string) bool {
	known := map[string]bool{}
	return func(uri, suite string) bool {
		url := sources.WithoutQuery(uri + "/dists/" + suite + "/InRelease")
		_, asked := known[url]
		if !asked && len(known) < api.MaxPatchIndexes {
			index, err := p.Mirror.Latest(ctx, url) // freezing reports a source that fails
			known[url] = err == nil && headerOf(&api.FrozenIndex{Content: index}, p.Mirror.Content).Origin == "Debian"
		}
		return known[url]
	}
}

func noneToUpgrade(byReason map[string][]string) error {
	var reasons []string
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		reasons = some(reasons, strings.Join(byReason[reason], ", ")+": "+reason)
	}
	return api.Errorf(api.CodeConflict, "none of these machines can be upgraded: %s", strings.Join(reasons, "; ")).
		WithHint("select other machines with --to")
}
