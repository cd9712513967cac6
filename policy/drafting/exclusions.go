package drafting

import (
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/distro/excluded"
)

// Exclusions are a node's claim, so they only take updates out of what the rule selects, and pass a block only if the other
// nodes agree. An update that is excluded on only some of its machines stays in the set, and these machines keep it back.

// Omits reports whether the approval leaves out a version, whichever machines lack it.
func (a *Approval) Omits(v api.PackageVersion) bool {
	return a.Rule.Excludes(v.Name) || slices.ContainsFunc(a.Exclusions, func(e api.Exclusion) bool {
		return e.Selector.Contains(a.Machines) && excluded.Packages(e.Packages).Has(v.Name, v.Version)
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

// withoutOmitted removes from a list of names, each perhaps with a space and its version, what the approval leaves out anyway.
func (a *Approval) withoutOmitted(updates []string) []string {
	return slices.DeleteFunc(updates, func(update string) bool {
		name, version, _ := strings.Cut(update, " ")
		return a.Omits(api.PackageVersion{Name: name, Version: version})
	})
}

// blames reports whether a person has named a version of a block as its culprit: in the rule, or with an exclusion for all of the
// block's machines.
func (a *Approval) blames(b api.PatchBlock, v api.PackageVersion) bool {
	return a.Rule.Excludes(v.Name) || slices.ContainsFunc(a.Exclusions, func(e api.Exclusion) bool {
		wholeScope := b.Scope != nil && e.Selector.Contains(*b.Scope)
		return (wholeScope || e.Selector.Contains(a.Machines)) && excluded.Blames(&e.Acceptance, b.Since, b.FirstInstall, v)
	})
}

// restsOnExclusion reports whether only an exclusion lets the approval pass a block.
func (a *Approval) restsOnExclusion(b api.PatchBlock) bool {
	return a.Policy != "" && !slices.ContainsFunc(b.Versions, func(v api.PackageVersion) bool { return a.Rule.Excludes(v.Name) })
}

// namesAsBad reports whether an exclusion for all machines of the approval names exactly this version.
func (a *Approval) namesAsBad(p api.PatchPackage) bool {
	return slices.ContainsFunc(a.Exclusions, func(e api.Exclusion) bool {
		return e.Selector.Contains(a.Machines) && excluded.Packages(e.Packages).Versions().Has(p.Name, p.Version)
	})
}
