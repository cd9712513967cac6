package patchset

import (
	"slices"
	"strings"

	"redflag/api"
)

// Beyond returns the changes that the set does not allow: unapproved versions in needs, and removals in removes.
func (j *Job) Beyond(changes []api.PackageChange) (needs, removes []api.PackageChange) {
	for _, c := range changes {
		switch {
		case j.Allows(c):
		case c.Version == "":
			removes = append(removes, c)
		default:
			needs = append(needs, c)
		}
	}
	return needs, removes
}

// Allows reports whether the operator's signature covers a change, and no exclusion forbids it. A release upgrade cannot
// leave a package out, so its exclusions are checked once, before it begins.
func (j *Job) Allows(c api.PackageChange) bool {
	if c.Version == "" {
		return slices.Contains(j.Set.Removals, c.Name)
	}
	if j.Excludes(c) && j.Set.Upgrade == nil {
		return false
	}
	return c.Installed == "" && !j.Set.Closed || slices.ContainsFunc(j.Set.Packages, func(p api.PatchPackage) bool {
		return p.Name == c.Name && p.Version == c.Version && SameArch(p.Arch, c.Arch)
	})
}

// SameArch reports whether packages of two architectures replace each other.
func SameArch(a, b string) bool {
	every := []string{"", "all", "noarch"}
	return a == b || slices.Contains(every, a) || slices.Contains(every, b)
}

// Has reports whether a list has a change of the same package as c.
func Has(all []api.PackageChange, c api.PackageChange) bool {
	return slices.ContainsFunc(all, func(a api.PackageChange) bool { return a.Name == c.Name && SameArch(a.Arch, c.Arch) })
}

// Merge appends the changes in more whose packages are not in all yet.
func Merge(all, more []api.PackageChange) []api.PackageChange {
	for _, c := range more {
		if !Has(all, c) {
			all = append(all, c)
		}
	}
	return all
}

// KeepBack notes an update that the machine leaves out.
func (p *Plan) KeepBack(c api.PackageChange, cause api.KeptCause, reason string) {
	p.Result.Kept = append(p.Result.Kept, keptPackage(c, cause, reason))
}

func keptPackage(c api.PackageChange, cause api.KeptCause, reason string) api.KeptPackage {
	return api.KeptPackage{Name: c.Name, Arch: c.Arch, Installed: c.Installed, Version: c.Version, Cause: cause, Reason: reason}
}

// Fail notes a package that an earlier try has left broken, and that the plan does not repair. Judged by its
// version alone, the package would look successfully installed.
func (p *Plan) Fail(c api.PackageChange, reason string) {
	p.Result.Failed = append(p.Result.Failed, keptPackage(c, api.KeptOther, reason))
}

// KeepBeyond notes an update that needs changes beyond the set.
func (j *Job) KeepBeyond(p *Plan, c api.PackageChange, needs, removes []api.PackageChange) {
	if unwanted := j.ExcludedOf(needs); len(unwanted) > 0 {
		p.KeepBack(c, api.KeptNeeds, "needs "+Names(unwanted)+", which is excluded")
		return
	}
	for _, changes := range [][]api.PackageChange{needs, removes} {
		for i := range changes {
			changes[i].For = c.Name
		}
	}
	p.Result.Companions, p.Result.Removals = Merge(p.Result.Companions, needs), Merge(p.Result.Removals, removes)
	if len(removes) > 0 {
		p.KeepBack(c, api.KeptRemoves, Names(removes)+" would be removed")
		return
	}
	p.KeepBack(c, api.KeptNeeds, "needs "+Names(needs)+"; approve that too")
}

// KeepNewer notes a package whose installed version is newer than any that the sources had at
// approval. Job.Keep drops the note if another patch set has installed that version.
func (p *Plan) KeepNewer(c api.PackageChange) {
	p.KeepBack(c, api.KeptNewer, "the machine has "+c.Installed+", which no patch set has installed: it upgrades by itself, or somebody upgrades it")
}

// Names formats the first packages of a list for display.
func Names(all []api.PackageChange) string {
	const most = 5
	var out []string
	for _, x := range all[:min(len(all), most)] {
		out = append(out, strings.TrimSpace(x.Name+" "+x.Version))
	}
	if len(all) > most {
		out = append(out, "and others")
	}
	return strings.Join(out, ", ")
}
