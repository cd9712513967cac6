package drafting

import (
	"cmp"
	"fmt"
	"slices"

	"redflag/api"
	"redflag/internal/wire/ownversion"
)

// update is a version of a package, with the machines that lack it.
type update struct {
	api.PatchPackage

	pending api.PatchPending
}

func (u update) is(p api.PatchPackage) bool {
	return u.Name == p.Name && u.Arch == p.Arch && u.Version == p.Version
}

// include adds an update to a draft, with every file that the sources offer for it.
func (a *Approval) include(d *api.PatchDraft, u update) {
	hint := u.Content
	for _, x := range a.offered.find(u.PatchPackage) {
		u.Content = a.fileOf(x, hint)
		d.Set.Packages, d.Pending = append(d.Set.Packages, u.PatchPackage), append(d.Pending, u.pending)
	}
}

// fileOf returns the file of an offer as a set names it. If the source states a SHA-512, the SHA-256 is the
// node's. That only says where to look in the mesh: machines check the SHA-512 of the signed list.
func (a *Approval) fileOf(x offer, hint api.Content) api.Content {
	switch {
	case !slices.ContainsFunc(x.File.Origins, func(url string) bool { return !a.isPrivate(url) }):
		x.File.SHA256 = ""
	case x.SHA512 != "" && x.File.Size == hint.Size:
		x.File.SHA256 = hint.SHA256
	}
	return x.File
}

// grow adds to a draft the updates that belong to one of its packages, including packages that grow
// has just added, and returns the added updates. The operator's exceptions, exclusions, canaries and blocks still apply.
func (a *Approval) grow(d *api.PatchDraft, updates []update, belongs func(u update, x, to offer) bool) (added []update) {
	updates = slices.DeleteFunc(slices.Clone(updates), func(u update) bool {
		withheld := a.omitsUpdate(u) || u.pending.Untested || a.barredBy(u.PatchPackage) != ""
		return withheld || ownversion.IsAhead(u.Name, u.Version, d.OldestNode) || len(a.offered.find(u.PatchPackage)) == 0
	})
	for i := 0; i < len(d.Set.Packages); i++ {
		to := a.offered.find(d.Set.Packages[i])[0]
		for _, u := range updates {
			x := a.offered.find(u.PatchPackage)[0]
			if belongs(u, x, to) && (!a.stopped(u.PatchPackage) || x.sibling(to)) && !slices.ContainsFunc(d.Set.Packages, u.is) {
				u.pending.For = cmp.Or(u.pending.For, to.Name)
				a.include(d, u)
				added = append(added, u)
			}
		}
	}
	return added
}

// complete adds the updates that the package lists require: the other binaries of the same source
// package, and new dependencies. This makes a set also fit machines that do not rehearse.
func (a *Approval) complete(d *api.PatchDraft) {
	a.grow(d, a.updates, func(u update, x, to offer) bool {
		return x.sibling(to) || len(u.pending.Installed) == 0 && slices.Contains(to.Depends, x.Name)
	})
}

// join adds the packages that a machine needs, and returns them. The machine's answer is only a claim:
// the sources must have each package, and must relate it to a package in the set.
func (a *Approval) join(d *api.PatchDraft, from Answer) (added []api.PackageChange) {
	var needed []update
	for _, c := range from.Result.Companions {
		u := update{api.PatchPackage{Name: c.Name, Arch: c.Arch, Version: c.Version}, api.PatchPending{Agents: from.Agents, Regions: []string{}}}
		if i := slices.IndexFunc(a.updates, func(known update) bool { return known.is(u.PatchPackage) }); i >= 0 {
			u = a.updates[i]
		}
		u.pending.For = c.For
		needed = append(needed, u)
	}
	for _, u := range a.grow(d, needed, func(_ update, x, to offer) bool { return x.related(to) }) {
		added = append(added, api.PackageChange{Name: u.Name, Arch: u.Arch, Version: u.Version, For: u.pending.For})
	}
	return added
}

// account names the updates that machines lack and a draft does not have, and those of the draft that are phased or blocked.
func (a *Approval) account(d *Draft) {
	d.LeftOut, d.Phased = nil, nil
	for _, u := range a.updates {
		if !slices.ContainsFunc(d.Set.Packages, u.is) {
			d.LeftOut = append(d.LeftOut, u.Name+" "+u.Version)
		} else if percent := a.offered.find(u.PatchPackage)[0].Phased; percent != nil {
			d.Phased = append(d.Phased, fmt.Sprintf("%s %s (%d %%)", u.Name, u.Version, *percent))
		}
	}
	a.notePasses(d)
	d.Left = len(d.LeftOut)
	d.Stopped = slices.DeleteFunc(slices.Compact(d.Stopped), func(name string) bool { return !slices.Contains(d.LeftOut, name) })
}

// stopped reports whether the distribution has stopped an update, usually for a regression, and nothing overrides that:
// it is no security update, and the operator has not named it.
func (a *Approval) stopped(p api.PatchPackage) bool {
	percent := a.offered.find(p)[0].Phased
	return percent != nil && *percent == 0 && !p.Security && !slices.Contains(a.Rule.Only, p.Name)
}
