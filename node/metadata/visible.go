package metadata

import (
	"context"
	"slices"
	"sync"

	"redflag/api"
	"redflag/node/view"
)

// Visible returns a function that reports whether the reader of a request sees a version: whether its signed labels fit
// one of the reader's agents. A patch set must be approved for one of them, or assigned to one. Without a version,
// any of the artifact counts.
func (md *Metadata) Visible(ctx context.Context) func(name, version string) bool {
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
	fits := func(t api.TargetCustom) bool {
		if t.ApprovedFor != nil && !concerns(*t.ApprovedFor) {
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
