package drafting

import (
	"slices"
	"time"

	"redflag/api"
)

// Base is an earlier set of a policy, from whose frozen indexes the policy approves a set between two dates.
type Base struct {
	Name string
	// Set must have been verified against its signature.
	Set *api.PatchSet
	// Late lists the machines of a catch-up. Without any, the draft is the remainder of Set, and has no other updates.
	Late []string
}

func (b *Base) catchesUp() bool { return b != nil && len(b.Late) > 0 }

// tooNew returns the updates of a policy's draft that are not old enough for its rule.
func (a *Approval) tooNew(d *Draft, now time.Time) (versions []api.PackageVersion) {
	if a.Policy == "" || a.Rule.OlderThan == 0 {
		return nil
	}
	for i, p := range d.Set.Packages {
		if now.Sub(d.Pending[i].Since) < a.Rule.OlderThan {
			versions = append(versions, p.PackageVersion())
		}
	}
	return versions
}

// selectFromBase applies the rule as of the base's date, and then adds the base's own packages: the new set takes its
// place, also on machines whose scans are incomplete.
func (a *Approval) selectFromBase(d *Draft) {
	base := a.Base.Set
	approved := map[api.PackageVersion]bool{}
	for _, p := range base.Packages {
		approved[p.PackageVersion()] = true
	}
	for i, p := range d.Set.Packages {
		switch {
		case slices.Contains(base.TooNew, p.PackageVersion()):
			d.Pending[i].Since = base.Frozen
		case d.Pending[i].Since.After(base.Frozen): // the mesh forgets a version that nobody lacks, and has found it again
			d.Pending[i].Since = time.Time{}
		}
	}
	a.Rule.Select(&d.PatchDraft, base.Frozen)
	d.drop(func(p api.PatchPackage) bool { return approved[p.PackageVersion()] || !a.Base.catchesUp() })
	for _, p := range base.Packages {
		if a.Rule.Excludes(p.Name) || len(a.offered.find(p)) == 0 || slices.Contains(d.NoFile, p.Name+" "+p.Version) {
			continue
		}
		pending := api.PatchPending{Regions: []string{}}
		if i := slices.IndexFunc(a.updates, func(u update) bool { return u.is(p) }); i >= 0 {
			pending = a.updates[i].pending
		}
		d.Set.Packages = append(d.Set.Packages, p)
		d.Pending = append(d.Pending, pending)
	}
}
