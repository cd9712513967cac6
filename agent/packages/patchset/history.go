package patchset

import (
	"slices"

	"redflag/api"
	"redflag/internal/base/durable"
)

// remember adds the versions of a plan to the history. A version in the history was approved, so it
// does not count as a deviation when an older set has a lower version.
func (j *Job) remember(p *Plan) error {
	history := map[string]string{} // the last version by name
	// A damaged history only adds a note to the result.
	_ = durable.ReadJSON(j.History, api.MaxPatchSet, &history)
	p.Result.Kept = slices.DeleteFunc(p.Result.Kept, func(k api.KeptPackage) bool { return k.Cause == api.KeptNewer && history[k.Name] == k.Installed })
	if j.DryRun || j.Ahead || len(p.Changes) == 0 {
		return nil
	}
	for _, c := range p.Changes {
		history[c.Name] = c.Version
	}
	return durable.WriteJSON(j.History, history)
}
