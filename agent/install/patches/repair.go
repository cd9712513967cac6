package patches

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"redflag/agent/host/process"
	"redflag/agent/install"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/base/durable"
)

// With api.Install.CheckServices, a machine repairs itself when a patch set has stopped a service or container. If
// it can roll back the whole set, it does so, starts the stopped workloads, and reports whether they run again.

// dirTryBack is the temporary directory for the dry run that checks whether a rollback would be complete.
const dirTryBack = "try-back"

// requestRollbackIfDown makes the engine roll back the whole patch set if the set has stopped services. result is the error of the
// service check, and the function turns it into a health failure. It does so only if the set has CheckServices and all old
// versions can be restored.
func (p *Installer) requestRollbackIfDown(ctx context.Context, job *install.Job, result error) error {
	down, ok := errors.AsType[servicesError](result)
	canRollBack := !job.Upgrade && !job.Empty && !job.IsRollback && !job.MustStay()
	if !ok || !job.Spec().CheckServices || !canRollBack {
		return result
	}
	before, err := p.readServicesBefore(&job.New)
	if err != nil {
		return errors.Join(result, err)
	}
	now, err := before.Look(ctx, p.host.Machine)
	victims := before.Victims(down, now, true)
	if err != nil || victims == nil {
		return errors.Join(result, err)
	}
	if p.runsNewKernel(job) { // a failure on a new kernel rolls back the set in any case
		job.Victims = victims
		return result
	}
	switch err := p.checkRestorable(ctx, job); {
	case errors.Is(err, transaction.ErrDetached):
		return err
	case err != nil:
		return fmt.Errorf("%w; %s", result, err.Error())
	}
	job.Victims = victims
	job.KernelWaits = job.WindowOpen != nil && !job.WindowOpen()
	return api.Failf(api.ErrorHealth, "%w", result)
}

// checkRestorable makes a dry run of the rollback, and returns an error if any package could not be restored. A partial rollback
// would leave a mix of old and new versions that no other machine has tested.
func (p *Installer) checkRestorable(ctx context.Context, job *install.Job) error {
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	why, err := p.whyNotRestorable(ctx, job)
	switch {
	case ctx.Err() != nil:
		return transaction.ErrDetached
	case err != nil:
		why = err.Error()
	case why == "":
		return nil
	}
	return api.Failf(api.ErrorNoPrevious, "the machine has not undone the set, because it cannot restore all old versions: %s", why)
}

func (p *Installer) whyNotRestorable(ctx context.Context, job *install.Job) (string, error) {
	_, before := setAndOldVersions(job)
	if before == nil {
		return "they were not recorded", nil
	}
	manager, err := p.manager()
	if err != nil {
		return "", err
	}
	work, err := p.patchJob(job, *before, true)
	if err != nil {
		return "", err
	}
	dir := p.store.Path(job.New.Name, dirTryBack)
	defer os.RemoveAll(dir) //nolint:errcheck // the next call removes it
	work.DryRun = true
	work.File = filepath.Join(dir, before.FileName)
	work.Dir = filepath.Join(dir, dirPatches)
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o700), durable.WriteJSON(work.File, work.Set)); err != nil {
		return "", err
	}
	if err := p.fillRollbackJob(ctx, job, manager, work); err != nil {
		return "", err
	}
	plan, err := manager.Prepare(ctx, work, &process.Tail{})
	if err != nil {
		return "", err
	}
	return p.whyIncomplete(work, plan), nil
}

// KernelRollbackPending reports whether an automatic rollback has left the patch set's kernel running, only because the
// maintenance window was closed and allowed no reboot.
func (p *Installer) KernelRollbackPending(ctx context.Context, done install.Progress) bool {
	job := &install.Job{Progress: done}
	job.KernelWaits = false
	if !done.KernelWaits || !mayRebootInRollback(job) {
		return false
	}
	added, removed, err := p.runningKernelState(ctx, job)
	return err == nil && ((added && !removed) || p.runsRolledBackKernel(ctx, job))
}
