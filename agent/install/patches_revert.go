package install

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

	"redflag/agent/packages"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/agent/process"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/ownversion"
)

// recordBefore makes job.Old a patch set of the versions that the install will replace. If the
// same set is current already, as in a retry, this install replaces only what the last one has
// left: then the record of the last one is continued.
func (p *patchInstaller) recordBefore(job *Job, set *api.PatchSet, plan *patchset.Plan) error {
	before, saved := api.PatchSet{Frozen: set.Frozen, Indexes: set.Indexes}, plan.Saved
	confined := job.New.Install.Confined // a rollback trusts an index no more than the set from which it has it
	for _, c := range plan.Changes {
		if c.Installed != "" && c.Version != "" {
			before.Packages = append(before.Packages, api.PatchPackage{Name: c.Name, Arch: c.Arch, Version: c.Installed})
		}
	}
	undo, kernel := plan.Undo, p.host.Machine.RunningKernel()
	last, again := job.Old, job.Old != nil && job.Old.Version == job.New.Version
	if again {
		var err error
		if last, err = p.store.Previous(job.New.Name); err != nil {
			return err
		}
	}
	if last != nil {
		if old, err := p.patchJob(job, *last, true); err == nil { // its indexes are more likely to have them
			confined = confined || old.Confined
			before.Indexes = slices.Concat(old.Set.Indexes, slices.DeleteFunc(slices.Clone(set.Indexes), func(i api.FrozenIndex) bool {
				return slices.ContainsFunc(old.Set.Indexes, func(o api.FrozenIndex) bool { return o.Origins[0] == i.Origins[0] })
			}))
			if again {
				first, err := p.undoOf(job, job.Old, last)
				if err != nil {
					return err
				}
				undo, kernel = mergeUndo(first, undo), p.kernelBefore(last)
				saved = slices.Concat(saved, p.savedFor(last))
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
	job.Old, job.New.Previous = &old, old.FolderName()
	return p.store.SaveRecord(job.New)
}

// savedFor returns the files in dirSaved that a rollback to a record needs.
func (p *patchInstaller) savedFor(before *versions.Record) (names []string) {
	if before != nil {
		_ = durable.ReadJSON(p.store.Files(before, fileSaved), api.MaxPatchSet, &names) // an earlier agent has saved none
	}
	return names
}

// pruneSaved removes the saved packages that the rollback of the current set does not need.
func (p *patchInstaller) pruneSaved(name string) error {
	before, err := p.store.Previous(name)
	if err != nil {
		return err
	}
	needed := p.savedFor(before)
	files, _ := os.ReadDir(p.store.Path(name, dirSaved)) // only apt has the directory
	for _, f := range files {
		if !slices.Contains(needed, f.Name()) {
			err = errors.Join(err, os.Remove(p.store.Path(name, dirSaved, f.Name())))
		}
	}
	return err
}

// revert returns to the versions before after a failed health check or trial boot. After another failure
// it only repairs what dpkg has left half-way. The set is then current, although some of its
// packages are missing: the next try and an operator's rollback continue from there.
func (p *patchInstaller) revert(ctx context.Context, job *Job) error {
	err := p.restore(ctx, job)
	if errors.Is(err, errNoRollback) && p.escalate(ctx, job) {
		err = p.restore(ctx, job)
	}
	if errors.Is(err, errNoRollback) && !job.Kept {
		_, switched := p.fileInstaller.apply(ctx, job)
		return errors.Join(err, switched)
	}
	return err
}

// partialError describes the state of a machine after a failed patch set. It matches errNoRollback.
type partialError string

func (e partialError) Error() string { return string(e) }

func (e partialError) Unwrap() error { return errNoRollback }

const errUpgradedStay = partialError("the packages that were upgraded stay")

// restore does the work of revert. A partialError says that upgraded packages stay.
func (p *patchInstaller) restore(ctx context.Context, job *Job) error {
	manager, work, err := p.current(job)
	if err != nil {
		return err
	}
	if err := p.findBroken(ctx, job, manager, work); err != nil {
		return err
	}
	if job.Upgrade {
		return p.keepUpgrade(ctx, job)
	}
	if job.rolledBackInPart() {
		return partialError("the other changes of the rollback stay")
	}
	if job.Old == nil {
		return errUpgradedStay
	}
	if !job.undoesAll() {
		return p.restorePart(ctx, job, manager, work)
	}
	if !job.Kept {
		if err := p.beginReturn(ctx, job); err != nil {
			return err
		}
	}
	err = p.backWhole(ctx, job, manager)
	if !job.Kept {
		err = p.eraseKernels(ctx, job, err)
	}
	if err == nil && !job.Kept {
		err = p.restored(ctx, job, manager)
	}
	switch {
	case errors.Is(err, transaction.ErrDetached):
		return err
	case err != nil:
		return partialError("the versions before could not be restored: " + errors.Join(err, p.finish(ctx, job, manager)).Error())
	}
	return p.fileInstaller.revert(ctx, job)
}

// finish lets the package manager finish the half-installed packages, if there are any.
func (p *patchInstaller) finish(ctx context.Context, job *Job, manager packages.Manager) error {
	broken, waiting, err := manager.Unfinished(ctx)
	command := manager.Finish(job.timeout())
	if err != nil || len(broken)+len(waiting) == 0 || len(command.Argv) == 0 {
		return err
	}
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	return transaction.Run(ctx, p.store.Path(job.New.Name, dirPatches, "finish"), command, io.Discard)
}

// restored returns an error unless the machine has all versions from before the install.
func (p *patchInstaller) restored(ctx context.Context, job *Job, manager packages.Manager) error {
	missing, err := p.unrestored(ctx, job, manager)
	if err == nil {
		err = p.leftKernel(ctx, job, job.mayRestartBack())
	}
	if len(missing) > 0 {
		return errors.Join(fmt.Errorf("%s; the other packages were rolled back", patchset.Names(missing)), err)
	}
	return err
}

// unrestored returns the versions from before the install that the machine lacks.
func (p *patchInstaller) unrestored(ctx context.Context, job *Job, manager packages.Manager) (missing []api.PackageChange, err error) {
	if m, ok := manager.(packages.DpkgUser); ok {
		return p.inverted(ctx, job, m.Database())
	}
	return p.invertedRPM(ctx, job)
}

// backWhole installs all versions before.
func (p *patchInstaller) backWhole(ctx context.Context, job *Job, manager packages.Manager) error {
	work, err := p.patchJob(job, *job.Old, true)
	if err != nil || len(work.Set.Packages) == 0 { // the set has replaced nothing on this machine
		return err
	}
	if !job.Kept {
		if err := p.invert(ctx, job, manager, work); err != nil {
			return err
		}
	}
	plan, err := p.planBack(ctx, job, manager, work)
	if err != nil {
		return err
	}
	return p.configuration(job, manager).rollBack(ctx, &job.New, plan.Changes, func() error {
		switch {
		case len(plan.Changes) > 0:
			return p.runBack(ctx, job, manager, work)
		case len(plan.Result.Kept) > 0:
			return whyKept(plan)
		case len(work.Set.Packages) == 0 || p.observe(ctx, job) != nil:
			return nil //nolint:nilerr // an earlier run of the agent has returned to them
		case job.Kept:
			return errors.New("a rollback is not undone")
		default:
			return errors.New("the versions before were not saved, and the machine's repositories no longer have them")
		}
	})
}

// planBack returns the plan of an automatic rollback.
func (p *patchInstaller) planBack(ctx context.Context, job *Job, manager packages.Manager, work *patchset.Job) (*patchset.Plan, error) {
	if transaction.Pending(p.transactionDir(job)) { // the package manager works since an earlier run of the agent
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

// whyKept returns the package manager's reason for the first package that a rollback leaves out, or nil.
func whyKept(plan *patchset.Plan) error {
	if kept := plan.Result.Kept; len(kept) > 0 {
		return errors.New(kept[0].Name + ": " + kept[0].Reason)
	}
	return nil
}

// runBack carries out the result of planBack.
func (p *patchInstaller) runBack(ctx context.Context, job *Job, manager packages.Manager, work *patchset.Job) error {
	out := &process.Tail{}
	command, err := manager.Command(work, job.timeout())
	if err != nil {
		return err
	}
	stopped, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	err = transaction.Run(stopped, p.transactionDir(job), command, out)
	if err != nil && !errors.Is(err, transaction.ErrDetached) {
		err = fmt.Errorf("%w: %s", err, out.String())
	}
	return err
}
