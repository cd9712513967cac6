package metadata

import (
	"context"
	"slices"
	"sync"

	"redflag/api"
	"redflag/node/view"
)

// Visible is Usable without the patch sets that do not say whom they were approved for, and are assigned only to others.
// That is a guess, so it keeps nobody from rolling them out.
func (md *Metadata) Visible(ctx context.Context) func(name, version string) bool {
	usable := md.Usable(ctx)
	v := view.Of(ctx, md.replica)
	if v.Whole() {
		return usable
	}
	signed := md.signed()
	shared := map[string]bool{} // by assigned set: whether one of its assignments can be for the reader
	for _, a := range md.replica.State().AssignmentsIn(nil) {
		if a.Artifact == api.PatchesArtifact && signed[api.TargetPath(a.Artifact, a.Version)].ApprovedFor == nil {
			shared[a.Version] = shared[a.Version] || (!v.Foreign(a.Rollout) && v.Any(a.Selector.Matches))
		}
	}
	return func(name, version string) bool {
		if own, assigned := shared[version]; name == api.PatchesArtifact && assigned && !own {
			return false
		}
		return usable(name, version)
	}
}

// Usable returns a function that reports whether the reader of a request may name a version: whether its signed labels fit
// one of the reader's agents. A patch set must be approved for one of them, or assigned to one. Without a version,
// any of the artifact counts.
func (md *Metadata) Usable(ctx context.Context) func(name, version string) bool {
	v := view.Of(ctx, md.replica)
	if v.Whole() {
		return func(string, string) bool { return true }
	}
	signed, known := md.signed(), map[string]bool{} // versions share their labels
	concerns := func(s api.Selector) bool {
		key := s.String()
		if _, ok := known[key]; !ok {
			known[key] = v.Any(s.Matches)
		}
		return known[key]
	}
	assignments := sync.OnceValue(v.Assignments)
	inherited := func(t api.TargetCustom) bool {
		set, _ := md.replica.State().Artifact(t.Name, t.Version)
		return v.OfEarlierOwner(*t.ApprovedFor, set.PublishedAt)
	}
	fits := func(t api.TargetCustom) bool {
		if t.ApprovedFor != nil && (!concerns(*t.ApprovedFor) || inherited(t)) {
			return slices.ContainsFunc(assignments(), func(a api.Assignment) bool { return a.Artifact == t.Name && a.Version == t.Version })
		}
		return t.For == nil || len(t.For.Labels) == 0 || concerns(api.Selector{Labels: t.For.Labels})
	}
	return func(name, version string) bool {
		if version != "" {
			t, ok := signed[api.TargetPath(name, version)]
			return ok && fits(t)
		}
		for _, t := range signed {
			if t.Name == name && fits(t) {
				return true
			}
		}
		return false
	}
}
