package drafting

import (
	"context"
	"slices"
	"strings"

	"redflag/api"
	"redflag/policy/blocked"
)

// readBlocks reads the blocks that concern the approval. A person may roll out a set to any machine later.
func (a *Approval) readBlocks(ctx context.Context) (err error) {
	if a.Policy == "" {
		a.blocks, err = blocked.List(ctx, a.Client)
		return err
	}
	a.blocks, err = blocked.List(ctx, a.Client, strings.Fields(a.Machines.String())...)
	for _, b := range a.blocks {
		if len(b.Versions) == 0 {
			return api.Errorf(api.CodeUnavailable, "the nodes do not know yet which package versions %s blocks: %s", b.Set, blocked.Why(b)).
				WithHint("the next run tries again; redflag patches sets shows which regions have that set")
		}
	}
	return err
}

// passes reports whether the approval goes on in spite of a block. A person's does, after a warning. A policy's does only
// if the block is its own, and a person has named the culprit.
func (a *Approval) passes(b api.PatchBlock) bool {
	switch {
	case a.Policy == "":
		return true
	case b.Policy != a.Policy || b.Cause == api.BlockPaused:
		return false
	case a.Base.catchesUp() && !slices.Contains(slices.Concat(a.Base.Set.Passes, a.Base.Set.PassesIfExcluded), b.ID): // a catch-up has no canaries
		return false
	}
	return slices.ContainsFunc(b.Versions, func(v api.PackageVersion) bool { return a.blames(b, v) })
}

// Barred returns the versions of a block that the approval must leave out.
func (a *Approval) Barred(b api.PatchBlock) []api.PackageVersion {
	switch {
	case a.Policy == "":
		return nil
	case a.passes(b):
		return slices.DeleteFunc(slices.Clone(b.Versions), func(v api.PackageVersion) bool { return !a.blames(b, v) })
	case a.Base == nil && a.outOfScope(b):
		return nil
	}
	return b.Versions
}

// outOfScope reports whether the policy has machines to which a block does not apply, and no set that waits for it yet.
// Such machines get their updates. The set waits on the others, and its remainder follows.
func (a *Approval) outOfScope(b api.PatchBlock) bool {
	partial := b.Scope != nil && !b.Scope.Contains(a.Machines)
	return partial && !slices.ContainsFunc(b.Waiting, func(rollout string) bool { return strings.HasSuffix(rollout, "-"+a.Policy) })
}

// bar notes which block keeps which versions and builds out of the draft. A sibling has the same code as the suspect.
func (a *Approval) bar() error {
	names := map[string]bool{}
	for _, b := range a.blocks {
		for _, v := range a.Barred(b) {
			names[v.Name] = true
		}
	}
	if err := a.offered.load(names); err != nil {
		return err
	}
	a.barred = map[suspect]string{}
	for _, b := range a.blocks {
		for _, v := range a.Barred(b) {
			for _, s := range a.suspects(v) {
				a.barred[s] = b.ID
			}
		}
	}
	return nil
}

// suspect is either a version of a package, for any architecture, or a build.
type suspect struct{ name, version, build string }

func (a *Approval) suspects(v api.PackageVersion) []suspect {
	all := []suspect{{name: v.Name, version: v.Version}}
	for _, x := range a.offered.find(api.PatchPackage{Name: v.Name, Arch: v.Arch, Version: v.Version}) {
		if x.Build != "" {
			all = append(all, suspect{build: x.Build})
		}
	}
	return all
}

// barredBy returns the ID of a block that keeps a package out of the draft, or "".
func (a *Approval) barredBy(p api.PatchPackage) string {
	for _, s := range a.suspects(p.PackageVersion()) {
		if id := a.barred[s]; id != "" {
			return id
		}
	}
	return ""
}

// dropBlocked removes the barred updates from a draft.
func (a *Approval) dropBlocked(d *Draft) {
	byBlock := map[string][]api.PackageVersion{}
	for _, p := range d.drop(func(p api.PatchPackage) bool { return a.barredBy(p) != "" }) {
		id := a.barredBy(p)
		byBlock[id] = append(byBlock[id], p.PackageVersion())
	}
	for _, b := range a.blocks {
		b.Versions = byBlock[b.ID]
		if len(b.Versions) > 0 {
			d.Blocked = append(d.Blocked, b)
		}
	}
}

// notePasses writes into a draft which blocks it passes, with which versions. A block that is not shown is not passed.
func (a *Approval) notePasses(d *Draft) {
	has := map[api.PackageVersion]bool{}
	for _, p := range d.Set.Packages {
		has[p.PackageVersion()] = true
	}
	d.Passed = nil
	d.Set.Passes = []string{}
	d.Set.PassesIfExcluded = nil
	for _, b := range a.blocks {
		shared := slices.DeleteFunc(slices.Clone(b.Versions), func(v api.PackageVersion) bool { return !has[v] })
		unread := len(b.Versions) == 0
		concerns := len(shared) > 0 || unread
		if !concerns || !a.passes(b) {
			continue
		}
		if a.restsOnExclusion(b) {
			d.Set.PassesIfExcluded = append(d.Set.PassesIfExcluded, b.ID)
		} else {
			d.Set.Passes = append(d.Set.Passes, b.ID)
		}
		b.Versions = shared
		d.Passed = append(d.Passed, b)
	}
}

// excepted returns the names of a draft's packages that a person excludes. The exceptions of a policy are always there,
// so they name no culprit.
func (a *Approval) excepted(d *Draft) (names []string) {
	for _, p := range d.Set.Packages {
		if a.Policy == "" && (a.Rule.Excludes(p.Name) || a.namesAsBad(p)) {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
