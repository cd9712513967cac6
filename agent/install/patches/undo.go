package patches

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/packages"
	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/wire/ownversion"
)

// fileUndo is the file that lists the package changes which roll back a patch set. It is stored with the previous
// versions.
const fileUndo = "undo.json"

// readUndo returns the package changes that lead from the patch set back to the versions in before.
func (p *Installer) readUndo(job *install.Job, set, before *versions.Record) (undo []patchset.Undo, err error) {
	err = durable.ReadJSON(p.store.Files(before, fileUndo), 2*api.MaxPatchSet, &undo)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if len(undo) == 0 {
		return p.deriveUndo(job, set, before)
	}
	return undo, nil
}

// marker is a package manager that distinguishes manually installed packages from dependencies.
type marker interface {
	Manual(ctx context.Context, of *patchset.Job) (func(api.PackageChange) bool, error)
}

// recordManualMarks records which of the added packages the install itself has marked as manually installed. apt sets that mark
// on the successor of a transitional package. Without the record, a rollback would assume that an administrator wants these
// packages, and would keep them.
func (p *Installer) recordManualMarks(ctx context.Context, job *install.Job) error {
	manager, work, err := p.managerAndJob(job)
	m, ok := manager.Patcher.(marker)
	if err != nil {
		return err
	}
	if !ok || job.IsRollback || job.Old == nil {
		return nil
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
	undo, err := p.readUndo(job, &job.New, job.Old)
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

// mergeUndo combines the rollback steps of two attempts of the same patch set into steps that undo both.
func mergeUndo(first, second []patchset.Undo) []patchset.Undo {
	all := slices.Clone(second)
	for _, u := range first {
		i := slices.IndexFunc(all, func(a patchset.Undo) bool { return a.Name == u.Name && patchset.SameArch(a.Arch, u.Arch) })
		if i < 0 {
			all = append(all, u)
		} else if all[i].Version == u.Installed { // the second attempt only completed the first one's change, so return to the original version
			all[i].Version = u.Version
		}
	}
	return all
}

// remainingRollback compares dpkg's database with the versions before the patch set. todo lists the changes that a rollback still
// has to make. foreign lists the packages that somebody else has changed or locked with apt-mark hold since, with their current
// versions.
func (p *Installer) remainingRollback(ctx context.Context, job *install.Job, db dpkg.Database) (todo []patchset.Undo, foreign []api.PackageChange, err error) {
	undo, _, err := p.splitRollbackSteps(ctx, job)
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

// setAndOldVersions returns the record of the patch set, and the record of the package versions from before that set. For an
// install, these are job.New and job.Old. For an operator's rollback, they are job.Old and job.New.
func setAndOldVersions(job *install.Job) (set, before *versions.Record) {
	if job.IsRollback {
		return job.Old, &job.New
	}
	return &job.New, job.Old
}

// isOldVersionsRecord reports whether r is the record of the versions before a patch set, rather than a patch set itself.
func isOldVersionsRecord(r *versions.Record) bool {
	_, ok := ownversion.SetAfter(r.Version)
	return ok
}

// fillRollbackJob sets the packages of work to the changes that roll back the job's patch set. It leaves out
// packages that somebody else has changed since.
func (p *Installer) fillRollbackJob(ctx context.Context, job *install.Job, manager packages.Manager, work *patchset.Job) (err error) {
	if set, _ := setAndOldVersions(job); isOldVersionsRecord(set) {
		return api.Failf(api.ErrorNoPrevious, "the machine has rolled back its last patch set already")
	}
	m, ok := manager.Patcher.(packages.DpkgUser)
	if !ok {
		return p.fillRollbackJobRPM(ctx, job, work)
	}
	todo, foreign, err := p.remainingRollback(ctx, job, m.Database())
	if err != nil {
		return err
	}
	work.Undo = p.withoutNeededKernels(job, todo, foreign)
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

// reportUnrestorable writes to the job's output why an operator's rollback cannot restore some packages. It returns an error if
// the rollback can restore no package at all.
func (p *Installer) reportUnrestorable(ctx context.Context, job *install.Job, work *patchset.Job, plan *patchset.Plan) error {
	why := p.whyIncomplete(work, plan)
	if why == "" {
		return nil
	}
	rest, err := p.remainingRollbackRPM(ctx, job)
	if err != nil {
		return err
	}
	if len(plan.Changes)+len(rest.Kernels) == 0 && !job.Trial.Returns {
		return api.Failf(api.ErrorNoPrevious, "%s", why)
	}
	fmt.Fprintln(&job.Out, why)
	return nil
}

// whyIncomplete returns why the plan of a rollback does not restore all packages, or "" if the plan is complete.
func (p *Installer) whyIncomplete(work *patchset.Job, plan *patchset.Plan) string {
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
		return fmt.Sprintf("%s cannot roll back %s (%s: %s)", p.host.Machine.Manager().Name(), listNames(kept), kept[0].Name, kept[0].Reason)
	}
	return fmt.Sprintf("%d of %d packages stay: the versions before were not saved, and the repositories no longer have them", missing, len(work.Set.Packages))
}

// missingOldVersionsDpkg returns the packages that a rollback has not restored, although nobody else has changed
// them. It also writes all packages that stay to the job's output.
func (p *Installer) missingOldVersionsDpkg(ctx context.Context, job *install.Job, db dpkg.Database) (missing []api.PackageChange, err error) {
	todo, foreign, err := p.remainingRollback(ctx, job, db)
	var needed []api.PackageChange
	for _, u := range todo {
		if u.Version == "" {
			needed = append(needed, u.PackageChange)
		} else {
			missing = append(missing, u.PackageChange)
		}
	}
	reportNotRolledBack(job, foreign, needed, missing)
	return missing, err
}

// reportNotRolledBack writes the packages that a rollback has not undone to the job's output, grouped by reason.
func reportNotRolledBack(job *install.Job, foreign, added, missing []api.PackageChange) {
	reportPackages(job, "changed or put on hold since the patch set, and left alone", foreign)
	reportPackages(job, "added by the patch set, and left installed", added)
	reportPackages(job, "not restored", missing)
}

func reportPackages(job *install.Job, what string, list []api.PackageChange) {
	if len(list) > 0 {
		fmt.Fprintf(&job.Out.All, "%s: %s\n", what, patchset.Names(list))
	}
}

// verifyRollback returns an error unless an operator's rollback has made all planned changes, and has restored every
// package that nobody else has changed.
func (p *Installer) verifyRollback(ctx context.Context, job *install.Job) error {
	manager, work, err := p.managerAndJob(job)
	if err != nil || !job.IsRollback {
		return err
	}
	result, err := manager.Observe(ctx, work)
	if err != nil {
		return err
	}
	if len(result.Failed) > 0 {
		return fmt.Errorf("%d packages were not rolled back: %s", len(result.Failed), listNames(result.Failed))
	}
	missing, err := p.missingOldVersions(ctx, job, manager)
	if err != nil || len(missing) == 0 {
		return err
	}
	incomplete := api.Failf(api.ErrorNoPrevious, "the versions before could not be restored: %s", patchset.Names(missing))
	return errors.Join(incomplete, p.VerifyRevert(ctx, job))
}

// RolledBackInPart reports whether an operator's rollback has done all that it could, but has left some packages or
// the kernel of the patch set.
func (p *Installer) RolledBackInPart(job *install.Job) bool {
	if !job.IsRollback || job.Cause == nil || !isOldVersionsRecord(&job.New) {
		return false
	}
	return job.Cause.Class == api.ErrorBoot || job.Cause.Class == api.ErrorNoPrevious
}
