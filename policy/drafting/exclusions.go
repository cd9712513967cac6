package drafting

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/distro/excluded"
)

// Exclusions are a node's word, so they only ever take updates out of what the rule selects. An update that is excluded on
// only some of its machines stays in the set, and these machines keep it back.

// Omits reports whether the approval leaves out a version, whichever machines lack it.
func (a *Approval) Omits(v api.PackageVersion) bool {
	return a.Rule.Excludes(v.Name) || slices.ContainsFunc(a.Exclusions, func(e api.Exclusion) bool {
		// A set between two dates is how an agent that cannot keep a package back gets the other updates.
		forOldAgents := a.Base != nil && len(e.OldAgents) > 0
		return (forOldAgents || e.Selector.Contains(a.Machines)) && excluded.Packages(e.Packages).Has(v.Name, v.Version)
	})
}

// omitsUpdate reports whether the approval leaves out an update, also because it is excluded on all machines that lack it.
func (a *Approval) omitsUpdate(u update) bool {
	everywhere := u.pending.Excluded > 0 && u.pending.Excluded >= u.pending.Agents
	return everywhere || a.Omits(u.PackageVersion())
}

// dropExcluded removes the excluded updates from a draft, and notes them under their exclusions.
func (a *Approval) dropExcluded(d *Draft) {
	omitted := map[api.PackageVersion]bool{}
	for i, p := range d.Set.Packages {
		omitted[p.PackageVersion()] = a.omitsUpdate(update{p, d.Pending[i]})
	}
	dropped := d.drop(func(p api.PatchPackage) bool { return omitted[p.PackageVersion()] })
	for _, e := range a.Exclusions {
		var updates []string
		for _, p := range dropped {
			if excluded.Packages(e.Packages).Has(p.Name, p.Version) {
				updates = append(updates, p.Name+"="+p.Version)
			}
		}
		if len(updates) > 0 {
			e.Packages = slices.Compact(updates)
			d.Excluded = append(d.Excluded, e)
		}
	}
}

// blames reports whether a person has named a version of a block as its culprit: in the rule, or with an exclusion for all of the
// block's machines. An exclusion of a whole package that is older than the block has other reasons.
func (a *Approval) blames(b api.PatchBlock, v api.PackageVersion) bool {
	return a.Rule.Excludes(v.Name) || slices.ContainsFunc(a.Exclusions, func(e api.Exclusion) bool {
		packages := excluded.Packages(e.Packages)
		if e.From.Before(b.Since.Truncate(time.Second)) {
			packages = packages.Versions()
		}
		wholeScope := b.Scope != nil && e.Selector.Contains(*b.Scope)
		return (wholeScope || e.Selector.Contains(a.Machines)) && packages.Has(v.Name, v.Version)
	})
}

// namesAsBad reports whether an exclusion for all machines of the approval names exactly this version.
func (a *Approval) namesAsBad(p api.PatchPackage) bool {
	return slices.ContainsFunc(a.Exclusions, func(e api.Exclusion) bool {
		return e.Selector.Contains(a.Machines) && excluded.Packages(e.Packages).Versions().Has(p.Name, p.Version)
	})
}
