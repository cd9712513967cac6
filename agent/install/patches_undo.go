package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"redflag/agent/packages"
	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/ownversion"
)

// fileUndo is in the record of the versions before a patch set, and has the changes that lead back to them.
const fileUndo = "undo.json"

// undoOf returns the changes that lead from a patch set to the record before it.
func (p *patchInstaller) undoOf(job *Job, set, before *versions.Record) (undo []patchset.Undo, err error) {
	err = durable.ReadJSON(p.store.Files(before, fileUndo), 2*api.MaxPatchSet, &undo)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if len(undo) == 0 {
		return p.deriveUndo(job, set, before)
	}
	return undo, nil
}

// marker is a package manager that tells requested packages from dependencies.
type marker interface {
	Manual(ctx context.Context, of *patchset.Job) (func(api.PackageChange) bool, error)
}

// recordMarks notes which added packages the install itself has marked as manual, as apt does with the successor of a
// transitional package. A rollback must not take that for an administrator's wish.
func (p *patchInstaller) recordMarks(ctx context.Context, job *Job) error {
	manager, work, err := p.current(job)
	m, ok := manager.(marker)
	if err != nil || !ok || job.Kept || job.Old == nil {
		return err
	}
	plan, err := work.Plan()
	if err != nil {
		return err
	}
	added := slices.DeleteFunc(plan.All(), func(c api.PackageChange) bool { return c.Installed != "" })
	if len(added) == 0 {
		return nil
	}
	manual, err := m.Manual(ctx, work)
	if err != nil {
		return err
	}
	undo, err := p.undoOf(job, &job.New, job.Old)
	if err != nil {
		return err
	}
	for i, u := range undo {
		if u.Version == "" && patchset.Has(added, u.PackageChange) {
			undo[i].Manual = manual(u.PackageChange)
		}
	}
	return durable.WriteJSON(p.store.Files(job.Old, fileUndo), undo)
}

// mergeUndo returns the inverse of two tries of one patch set.
func mergeUndo(first, second []patchset.Undo) []patchset.Undo {
	all := slices.Clone(second)
	for _, u := range first {
		i := slices.IndexFunc(all, func(a patchset.Undo) bool { return a.Name == u.Name && patchset.SameArch(a.Arch, u.Arch) })
		if i < 0 {
			all = append(all, u)
		} else if all[i].Version == u.Installed { // the second try has only finished the package
			all[i].Version = u.Version
		}
	}
	return all
}

// remaining compares the machine with the record before a patch set. todo are the changes that a rollback has yet to make.
// foreign are the packages that somebody has changed or put on hold since, with their present versions.
func (p *patchInstaller) remaining(ctx context.Context, job *Job, db dpkg.Database) (todo []patchset.Undo, foreign []api.PackageChange, err error) {
	set, before := job.setAndBefore()
	undo, err := p.undoOf(job, set, before)
	if err != nil {
		return nil, nil, err
	}
	installed, err := db.Packages(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, u := range undo {
		var have dpkg.Package
		for _, x := range installed {
			if x.Name == u.Name && patchset.SameArch(x.Arch, u.Arch) && x.Status != dpkg.ConfigFiles {
				have = x
			}
		}
		switch {
		case have.Version == u.Version && (u.Version == "" || have.Status == dpkg.Installed):
		case have.Version == u.Version:
			u.Installed = u.Version
			todo = append(todo, u)
		case have.Version == u.Installed && !have.Hold:
			todo = append(todo, u)
		default:
			foreign = append(foreign, api.PackageChange{Name: u.Name, Version: have.Version})
		}
	}
	return todo, foreign, nil
}

// setAndBefore returns the record of the job's patch set, and that of the versions before it.
func (j *Job) setAndBefore() (set, before *versions.Record) {
	if j.Kept {
		return j.Old, &j.New
	}
	return &j.New, j.Old
}

// isBefore reports whether a record has the versions before a patch set.
func isBefore(r *versions.Record) bool {
	_, ok := ownversion.SetAfter(r.Version)
	return ok
}

// invert makes work the inverse of the job's patch set, as far as the machine still is as the set has left it.
// Without dpkg, work stays a list of downgrades.
func (p *patchInstaller) invert(ctx context.Context, job *Job, manager packages.Manager, work *patchset.Job) (err error) {
	m, ok := manager.(packages.DpkgUser)
	if !ok {
		return nil
	}
	if set, _ := job.setAndBefore(); isBefore(set) {
		return api.Failf(api.ErrorNoPrevious, "the machine has rolled back its last patch set already")
	}
	todo, foreign, err := p.remaining(ctx, job, m.Database())
	if err != nil {
		return err
	}
	work.Undo = p.spareKernels(job, todo, foreign)
	work.Set.Packages = nil
	work.Set.Removals = nil
	for _, u := range work.Undo {
		if u.Version == "" {
			work.Set.Removals = append(work.Set.Removals, u.Name)
		} else {
			work.Set.Packages = append(work.Set.Packages, api.PatchPackage{Name: u.Name, Arch: u.Arch, Version: u.Version})
		}
	}
	return nil
}

// inverted looks at the machine after a rollback, and names the packages that stay in the job's output. It returns
// those that lack their previous version although nobody else has changed them.
func (p *patchInstaller) inverted(ctx context.Context, job *Job, db dpkg.Database) (missing []api.PackageChange, err error) {
	todo, foreign, err := p.remaining(ctx, job, db)
	var needed []api.PackageChange
	for _, u := range todo {
		if u.Version == "" {
			needed = append(needed, u.PackageChange)
		} else {
			missing = append(missing, u.PackageChange)
		}
	}
	note := func(what string, list []api.PackageChange) {
		if len(list) > 0 {
			fmt.Fprintf(&job.out.all, "%s: %s\n", what, patchset.Names(list))
		}
	}
	note("changed or put on hold since the patch set, and left alone", foreign)
	note("added by the patch set, and left installed", needed)
	note("not restored", missing)
	return missing, err
}

// verifyRollback returns an error unless the machine has all changes that a rollback by command has planned.
func (p *patchInstaller) verifyRollback(ctx context.Context, job *Job) error {
	manager, work, err := p.current(job)
	m, ok := manager.(packages.DpkgUser)
	if err != nil || !ok || !job.Kept {
		return err
	}
	result, err := manager.Observe(ctx, work)
	if err != nil {
		return err
	}
	if len(result.Failed) > 0 {
		return fmt.Errorf("%d packages were not rolled back: %s", len(result.Failed), names(result.Failed))
	}
	_, err = p.inverted(ctx, job, m.Database())
	return err
}
