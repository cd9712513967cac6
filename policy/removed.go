package policy

import (
	"context"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"

	"redflag/api"
)

// Listing is what a run has found on its computer. It must be complete: a path that cannot be read ends a run before.
type Listing struct {
	// Paths are the files and directories that the run was given, and Files the policy files that these name.
	Paths, Files []string
	// Valid has the policies of the files that are valid.
	Valid []*Policy
}

// lacks reports whether a policy was reported from a place that the run has read, and is no longer there.
func (l *Listing) lacks(p *api.PolicyStatus) bool {
	if slices.ContainsFunc(l.Valid, func(v *Policy) bool { return v.Name == p.Name }) {
		return false
	}
	isItsFile := func(path string) bool { return reportedPath(path) == p.File }
	if slices.ContainsFunc(l.Files, isItsFile) { // the file has another policy now, unless it has a mistake
		return slices.ContainsFunc(l.Valid, func(v *Policy) bool { return isItsFile(v.File) })
	}
	return slices.ContainsFunc(l.Paths, func(path string) bool { return reportedPath(path) == filepath.Dir(p.File) })
}

// ReportRemoved tells the cluster of the policies that this timer has reported and no longer has, and returns their names.
func (r *Runner) ReportRemoved(ctx context.Context, found *Listing) (removed []string) {
	known, ok := r.reported(ctx)
	if !ok {
		return nil
	}
	for _, p := range known {
		isHere := p.Computer == "" || p.Computer == thisComputer()
		if !isHere || !validName.MatchString(p.Name) || !found.lacks(&p) {
			continue
		}
		self, err := get[api.Whoami](ctx, r.Client, "/v1/operators/self")
		if err == nil && self.ID != p.By {
			continue
		}
		if err == nil {
			err = r.Client.Do(ctx, http.MethodDelete, "/v1/policies/"+p.Name+"?"+url.Values{"path": {p.File}}.Encode(), nil, nil)
		}
		r.warnUnreported(ctx, err)
		if err == nil {
			removed = append(removed, p.Name)
		}
	}
	return removed
}
