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
	undo, _, err := p.splitUndo(ctx, job)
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
func (p *patchInstaller) invert(ctx context.Context, job *Job, manager packages.Manager, work *patchset.Job) (err error) {
	if set, _ := job.setAndBefore(); isBefore(set) {
		return api.Failf(api.ErrorNoPrevious, "the machine has rolled back its last patch set already")
	}
	m, ok := manager.(packages.DpkgUser)
	if !ok {
		return p.invertRPM(ctx, job, work)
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

// explainStaying says why a rollback by command leaves packages out. It returns an error if that leaves nothing to do.
func (p *patchInstaller) explainStaying(ctx context.Context, job *Job, work *patchset.Job, plan *patchset.Plan) error {
	why := p.whyStaying(work, plan)
	if why == "" {
		return nil
	}
	rest, err := p.remainingRPM(ctx, job)
	if err != nil {
		return err
	}
	if len(plan.Changes)+len(rest.Kernels) == 0 && !job.Trial.Returns {
		return api.Failf(api.ErrorNoPrevious, "%s", why)
	}
	fmt.Fprintln(&job.out, why)
	return nil
}

// whyStaying says why the plan of a rollback leaves packages out, or returns "".
func (p *patchInstaller) whyStaying(work *patchset.Job, plan *patchset.Plan) string {
	missing := len(work.Set.Packages) - plan.Result.Installed
	for _, u := range work.Undo {
		if u.Unfinished() && !patchset.Has(plan.Changes, u.PackageChange) {
			missing--
		}
	}
	switch kept := plan.Result.Kept; {
	case missing <= 0:
		return ""
	case len(kept) > 0:
		return fmt.Sprintf("%s cannot roll back %s (%s: %s)", p.host.Machine.Manager().Name(), names(kept), kept[0].Name, kept[0].Reason)
	}
	return fmt.Sprintf("%d of %d packages stay: the versions before were not saved, and the repositories no longer have them", missing, len(work.Set.Packages))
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
	job.noteStaying(foreign, needed, missing)
	return missing, err
}

// noteStaying names the packages that a rollback has left in the job's output.
func (j *Job) noteStaying(foreign, added, missing []api.PackageChange) {
	j.notePackages("changed or put on hold since the patch set, and left alone", foreign)
	j.notePackages("added by the patch set, and left installed", added)
	j.notePackages("not restored", missing)
}

func (j *Job) notePackages(what string, list []api.PackageChange) {
	if len(list) > 0 {
		fmt.Fprintf(&j.out.all, "%s: %s\n", what, patchset.Names(list))
	}
}

// verifyRollback returns an error unless the machine has all changes that a rollback by command has planned, and
// the previous version of each package that nobody else has changed.
func (p *patchInstaller) verifyRollback(ctx context.Context, job *Job) error {
	manager, work, err := p.current(job)
	if err != nil || !job.Kept {
		return err
	}
	result, err := manager.Observe(ctx, work)
	if err != nil {
		return err
	}
	if len(result.Failed) > 0 {
		return fmt.Errorf("%d packages were not rolled back: %s", len(result.Failed), names(result.Failed))
	}
	missing, err := p.unrestored(ctx, job, manager)
	if err != nil || len(missing) == 0 {
		return err
	}
	incomplete := api.Failf(api.ErrorNoPrevious, "the versions before could not be restored: %s", patchset.Names(missing))
	return errors.Join(incomplete, p.verifyRevert(ctx, job))
}

// rolledBackInPart reports whether a rollback by command has done what it could, and has left packages or the kernel of a patch set.
func (j *Job) rolledBackInPart() bool {
	if !j.Kept || j.Cause == nil || !isBefore(&j.New) {
		return false
	}
	return j.Cause.Class == api.ErrorBoot || j.Cause.Class == api.ErrorNoPrevious
}
