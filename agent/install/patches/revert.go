package patches

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/packages"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/wire/ownversion"
)

// recordOldVersions stores the package versions that the install will replace as a separate patch set, and sets job.Old to that
// set. A retry of the current set extends the existing record, so that a rollback undoes all attempts.
func (p *Installer) recordOldVersions(job *install.Job, set *api.PatchSet, plan *patchset.Plan) error {
	before := api.PatchSet{Frozen: set.Frozen, Indexes: set.Indexes}
	saved := plan.Saved
	confined := job.New.Install.Confined // the rollback gets the same restrictions as the set whose package indexes it uses
	for _, c := range plan.Changes {
		if c.Installed != "" && c.Version != "" {
			before.Packages = append(before.Packages, api.PatchPackage{Name: c.Name, Arch: c.Arch, Version: c.Installed})
		}
	}
	undo := plan.Undo
	kernel := p.host.Machine.RunningKernel()
	last := job.Old
	again := job.Old != nil && job.Old.Version == job.New.Version
	if again {
		var err error
		last, err = p.store.Previous(job.New.Name)
		if err != nil {
			return err
		}
	}
	if last != nil {
		if old, err := p.patchJob(job, *last, true); err == nil { // prefer the previous set's indexes, which are more likely to list the old versions
			confined = confined || old.Confined
			before.Indexes = slices.Concat(old.Set.Indexes, slices.DeleteFunc(slices.Clone(set.Indexes), func(i api.FrozenIndex) bool {
				return slices.ContainsFunc(old.Set.Indexes, func(o api.FrozenIndex) bool { return o.Origins[0] == i.Origins[0] })
			}))
			if again {
				first, err := p.readUndo(job, job.Old, last)
				if err != nil {
					return err
				}
				undo = mergeUndo(first, undo)
				kernel = p.kernelBefore(last)
				saved = slices.Concat(saved, p.savedFilesOf(last))
				before.Packages = append(before.Packages, slices.DeleteFunc(old.Set.Packages, func(x api.PatchPackage) bool {
					return slices.ContainsFunc(before.Packages, func(b api.PatchPackage) bool { return b.Name == x.Name && b.Arch == x.Arch })
				})...)
			}
		}
	}
	b, err := json.Marshal(before)
	if err != nil {
		return err
	}
	old := versions.Record{
		Name: job.New.Name, Version: ownversion.Before(job.New.Version), FileName: "before.json",
		Install: &api.Install{Type: api.InstallPatches, Confined: confined},
	}
	err = p.store.Put(&old, func(dir string) error {
		return errors.Join(
			durable.WriteFile(filepath.Join(dir, old.FileName), b, versions.ModePrivate),
			durable.WriteJSON(filepath.Join(dir, fileSaved), saved),
			durable.WriteJSON(filepath.Join(dir, fileUndo), undo),
			durable.WriteJSON(filepath.Join(dir, fileKernel), kernel),
		)
	})
	if err != nil {
		return err
	}
	if again && last != nil {
		old.Previous = last.Previous
		if err := p.store.SaveRecord(old); err != nil {
			return err
		}
	}
	job.Old = &old
	job.New.Previous = old.FolderName()
	return p.store.SaveRecord(job.New)
}

// savedFilesOf returns the names of the saved package files that are needed to roll back to the versions recorded in before.
func (p *Installer) savedFilesOf(before *versions.Record) (names []string) {
	if before != nil {
		_ = durable.ReadJSON(p.store.Files(before, fileSaved), api.MaxPatchSet, &names) // a stored record may lack this file
	}
	return names
}

// pruneSaved removes the saved packages that the rollback of the current set does not need.
func (p *Installer) pruneSaved(name string) error {
	before, err := p.store.Previous(name)
	if err != nil {
		return err
	}
	needed := p.savedFilesOf(before)
	files, _ := os.ReadDir(p.store.Path(name, dirSaved)) // the directory exists only on machines with apt
	for _, f := range files {
		if !slices.Contains(needed, f.Name()) {
			err = errors.Join(err, os.Remove(p.store.Path(name, dirSaved, f.Name())))
		}
	}
	return err
}

// Revert handles a failed patch set. After a failed health check or trial boot, it restores all previous versions.
// After any other failure, it rolls back only the packages that are half-installed. The set then counts as current,
// so that a retry or an operator's rollback continues from that state.
func (p *Installer) Revert(ctx context.Context, job *install.Job) error {
	err := p.restore(ctx, job)
	if errors.Is(err, install.ErrNoRollback) && p.widenRollbackIfUnbootable(ctx, job) {
		err = p.restore(ctx, job)
	}
	if !errors.Is(err, transaction.ErrDetached) { // after a power cut, no package may have been left to change
		p.repairFirmware(job)
	}
	if errors.Is(err, install.ErrNoRollback) && !job.IsRollback {
		_, switched := p.files.Apply(ctx, job)
		return errors.Join(err, switched)
	}
	return err
}

// Keep is Revert, which then restores no package.
func (p *Installer) Keep(ctx context.Context, job *install.Job) error { return p.Revert(ctx, job) }

// returnToOldKernel handles the failure of a set that must stay. If its kernel has not passed the trial boot, the machine keeps
// booting the previous one.
func (p *Installer) returnToOldKernel(ctx context.Context, job *install.Job) error {
	if !needsFullRollback(job) || job.Trial.New == "" {
		return install.ErrIrreversible
	}
	if err := p.beginKernelRollback(ctx, job); err != nil {
		return err
	}
	if job.Trial.New == job.Trial.Previous { // the set has replaced that kernel
		return install.ErrIrreversible
	}
	return fmt.Errorf("%w; it boots the previous kernel %s", install.ErrIrreversible, job.Trial.Previous)
}

// MayWidenRevert reports whether Revert would roll back only the failed packages, and has not begun with them.
func (p *Installer) MayWidenRevert(job *install.Job) bool {
	return job.Cause != nil && !needsFullRollback(job) && len(job.Broken) == 0 && !job.MustStay()
}

// partialError describes a machine on which a failed patch set was not, or not fully, rolled back. It wraps
// install.ErrNoRollback.
type partialError string

func (e partialError) Error() string { return string(e) }

func (e partialError) Unwrap() error { return install.ErrNoRollback }

const errUpgradedStay = partialError("the packages that were upgraded stay")

// restore rolls back all or part of a failed patch set, depending on the failure. It returns a partialError if
// upgraded packages remain.
func (p *Installer) restore(ctx context.Context, job *install.Job) error {
	manager, work, err := p.managerAndJob(job)
	if err != nil {
		return err
	}
	if err := p.findBroken(ctx, job, manager, work); err != nil {
		return err
	}
	if job.Upgrade {
		return p.handleFailedUpgrade(ctx, job)
	}
	if job.MustStay() {
		return p.returnToOldKernel(ctx, job)
	}
	if p.RolledBackInPart(job) {
		return partialError("the other changes of the rollback stay")
	}
	if job.Old == nil {
		return errUpgradedStay
	}
	if !needsFullRollback(job) {
		return p.rollBackFailedOnly(ctx, job, manager, work)
	}
	if !job.IsRollback {
		if err := p.beginKernelRollback(ctx, job); err != nil {
			return err
		}
	}
	err = p.rollBackAll(ctx, job, manager)
	if !job.IsRollback {
		err = p.eraseKernels(ctx, job, err)
	}
	if err == nil && !job.IsRollback {
		err = p.checkRestored(ctx, job, manager)
	}
	switch {
	case errors.Is(err, transaction.ErrDetached):
		return err
	case err != nil:
		return partialError("the versions before could not be restored: " + errors.Join(err, p.finishPending(ctx, job, manager)).Error())
	}
	return p.files.Revert(ctx, job)
}

// finishPending lets the package manager complete half-installed packages, if there are any.
func (p *Installer) finishPending(ctx context.Context, job *install.Job, manager packages.Manager) error {
	broken, waiting, err := manager.Unfinished(ctx)
	command := manager.Finish(job.StepTimeout())
	if err != nil || len(broken)+len(waiting) == 0 || len(command.Argv) == 0 {
		return err
	}
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	return transaction.Run(ctx, p.store.Path(job.New.Name, dirPatches, "finish"), command, io.Discard)
}

// checkRestored returns an error unless the machine has all package versions, and the kernel, from before the
// install.
func (p *Installer) checkRestored(ctx context.Context, job *install.Job, manager packages.Manager) error {
	missing, err := p.missingOldVersions(ctx, job, manager)
	if err == nil {
		err = p.checkKernelRolledBack(ctx, job, mayRebootInRollback(job))
	}
	if len(missing) > 0 {
		return errors.Join(fmt.Errorf("%s; the other packages were rolled back", patchset.Names(missing)), err)
	}
	return err
}

// missingOldVersions returns the package versions from before the install that a rollback has not restored.
func (p *Installer) missingOldVersions(ctx context.Context, job *install.Job, manager packages.Manager) (missing []api.PackageChange, err error) {
	if m, ok := manager.Patcher.(packages.DpkgUser); ok {
		return p.missingOldVersionsDpkg(ctx, job, m.Database())
	}
	return p.missingOldVersionsRPM(ctx, job)
}

// rollBackAll reinstalls the previous version of every package that the patch set has changed.
func (p *Installer) rollBackAll(ctx context.Context, job *install.Job, manager packages.Manager) error {
	work, err := p.patchJob(job, *job.Old, true)
	if err != nil || len(work.Set.Packages) == 0 { // the set has replaced nothing on this machine
		return err
	}
	if !job.IsRollback {
		if err := p.fillRollbackJob(ctx, job, manager, work); err != nil {
			return err
		}
	}
	plan, err := p.planRollback(ctx, job, manager, work)
	if err != nil {
		return err
	}
	return p.configuration(job, manager).RollBack(ctx, &job.New, plan.Changes, func() error {
		switch {
		case len(plan.Changes) > 0:
			return p.runRollback(ctx, job, manager, work)
		case len(plan.Result.Kept) > 0:
			return whyKept(plan)
		case len(work.Set.Packages) == 0 || p.compareWithPlan(ctx, job) != nil:
			return nil //nolint:nilerr // the old versions were restored before the agent restarted
		case job.IsRollback:
			return errors.New("a rollback is not undone")
		default:
			return errors.New("the versions before were not saved, and the machine's repositories no longer have them")
		}
	})
}

// planRollback plans an automatic rollback and downloads its packages.
func (p *Installer) planRollback(ctx context.Context, job *install.Job, manager packages.Manager, work *patchset.Job) (*patchset.Plan, error) {
	if transaction.Pending(p.transactionDir(job)) { // the package manager is still running from before the agent restarted
		return work.Plan()
	}
	if err := work.Clear(); err != nil {
		return nil, err
	}
	out := &process.Tail{}
	plan, err := manager.Prepare(ctx, work, out)
	if said := strings.TrimSpace(out.String()); err != nil && said != "" {
		err = fmt.Errorf("%w: %s", err, said)
	}
	return plan, err
}

// whyKept returns the package manager's reason for the first package that it cannot roll back, or nil if there is
// none.
func whyKept(plan *patchset.Plan) error {
	if kept := plan.Result.Kept; len(kept) > 0 {
		return errors.New(kept[0].Name + ": " + kept[0].Reason)
	}
	return nil
}

// runRollback runs the package manager on the plan that planRollback has made.
func (p *Installer) runRollback(ctx context.Context, job *install.Job, manager packages.Manager, work *patchset.Job) error {
	out := &process.Tail{}
	command, err := manager.Command(work, job.StepTimeout())
	if err != nil {
		return err
	}
	plan, err := work.Plan()
	if err != nil {
		return err
	}
	stopped, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	err = p.keepingBootable(job, plan.Changes, func() error { return transaction.Run(stopped, p.transactionDir(job), command, out) })
	if err != nil && !errors.Is(err, transaction.ErrDetached) {
		err = fmt.Errorf("%w: %s", err, out.String())
	}
	return err
}
