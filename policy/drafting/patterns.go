package drafting

import (
	"context"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"redflag/api"
)

// unmatched returns the operator's patterns that match neither an update nor an installed package. A pattern for a
// package that has no update today is no mistake.
func (a *Approval) unmatched(ctx context.Context) (patterns []string) {
	for _, pattern := range slices.Concat(a.Rule.Only, a.Rule.Except, a.Remove) {
		matches := func(name string) bool {
			ok, _ := path.Match(pattern, name) // Draft has checked the pattern
			return ok
		}
		if slices.ContainsFunc(a.updates, func(u update) bool { return matches(u.Name) }) {
			continue
		}
		var installed api.PackageList
		query := url.Values{"select": strings.Fields(a.Machines.String()), "name": {pattern}}
		_ = a.Client.Do(ctx, http.MethodGet, "/v1/packages?"+query.Encode(), nil, &installed) // without an answer, the operator is warned
		if !slices.ContainsFunc(installed.Items, func(p api.PackageUse) bool { return matches(p.Name) }) {
			patterns = append(patterns, pattern)
		}
	}
	return patterns
}
