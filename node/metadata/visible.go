package metadata

import (
	"context"
	"fmt"

	"redflag/api"
	"redflag/node/view"
)

// Visible returns a function that reports whether the reader of a request sees a version: whether its signed labels fit
// one of the reader's agents. Without a version, any of the artifact counts.
func (md *Metadata) Visible(ctx context.Context) func(name, version string) bool {
	v := view.Of(ctx, md.replica)
	if v.Whole() {
		return func(string, string) bool { return true }
	}
	signed, known := md.signed(), map[string]bool{} // versions share their labels
	fits := func(t api.TargetCustom) bool {
		if t.For == nil || len(t.For.Labels) == 0 {
			return true
		}
		key := fmt.Sprint(t.For.Labels)
		if _, ok := known[key]; !ok {
			known[key] = v.Any(api.Selector{Labels: t.For.Labels}.Matches)
		}
		return known[key]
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
