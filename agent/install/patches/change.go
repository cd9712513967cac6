package patches

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"redflag/agent/host/process"
	"redflag/agent/install"
	"redflag/agent/packages"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/rpm"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/base/text"
)

const (
	// fileScripts is the file that lists the installed package versions whose scripts have failed.
	fileScripts = "scripts.json"
	// mostFaults is how many failed packages an error message explains.
	mostFaults = 3
)

// planAndDownload plans the install and downloads the packages. If the installed packages change during the download, which can
// take hours, the plan is out of date. The function then plans and downloads again.
func (p *Installer) planAndDownload(ctx context.Context, job *install.Job, manager packages.Manager, work *patchset.Job) (*patchset.Plan, error) {
	for range install.MaxTries {
		before, err := manager.Packages(ctx)
		if err != nil {
			return nil, err
		}
		if job.IsRollback {
			if err := p.fillRollbackJob(ctx, job, manager, work); err != nil {
				return nil, err
			}
		}
		plan, err := manager.Prepare(ctx, work, &job.Out)
		if err != nil {
			return nil, err
		}
		if after, err := manager.Packages(ctx); err != nil || slices.Equal(before, after) {
			return plan, err
		}
	}
	return nil, api.Failf(api.ErrorRefused, "another program keeps changing the packages of the machine")
}

// changePackages runs the package manager on the plan. After an interruption, it first plans the remaining work
// again.
func (p *Installer) changePackages(ctx context.Context, job *install.Job) error {
	if err := p.planIfMissing(ctx, job); err != nil {
		return err
	}
	if err := p.replanIfResumed(ctx, job); err != nil {
		return err
	}
	return p.runPackageManager(ctx, job)
}

// replanIfResumed plans the remaining work again if the job was interrupted, for example by a power failure. The old
// plan no longer fits the half-upgraded machine.
func (p *Installer) replanIfResumed(ctx context.Context, job *install.Job) error {
	if !job.Resumed() {
		return nil
	}
	return p.planRemainingWork(ctx, job)
}

// planRemainingWork plans the changes that are still to be made. It does nothing while the package manager is still running.
func (p *Installer) planRemainingWork(ctx context.Context, job *install.Job) error {
	if transaction.Pending(p.transactionDir(job)) {
		return nil
	}
	manager, work, err := p.managerAndJob(job)
	if err != nil {
		return err
	}
	plan, err := work.Plan()
	if err != nil {
		return err
	}
	work.Begun = plan.All()
	_, err = p.planAndDownload(ctx, job, manager, work)
	return err
}

// runPackageManager carries out the plan of an install or of an operator's rollback. The package manager continues
// if the agent restarts meanwhile.
func (p *Installer) runPackageManager(ctx context.Context, job *install.Job) error {
	manager, work, err := p.managerAndJob(job)
	if err != nil {
		return err
	}
	command, err := manager.Command(work, job.StepTimeout())
	if err != nil {
		return err
	}
	if !job.IsRollback {
		return p.runAndFindFailures(ctx, job, manager, work, command)
	}
	run := func() error { return p.withCause(manager, job, p.run(ctx, job, command)) }
	if job.Old == nil {
		return run()
	}
	plan, err := work.Plan()
	if err != nil {
		return err
	}
	err = p.configuration(job, manager).RollBack(ctx, job.Old, plan.Changes, func() error { return p.keepingBootable(job, plan.Changes, run) })
	return p.eraseKernels(ctx, job, err)
}

// runAndFindFailures runs the package manager's install command, and searches the output for the packages that have failed. It
// returns an error if the command fails, or if a package's script has failed.
func (p *Installer) runAndFindFailures(ctx context.Context, job *install.Job, manager packages.Manager, work *patchset.Job, command transaction.Command) error {
	whole := &process.Tail{Keep: transaction.MaxOutput}
	failure := p.run(ctx, job, command, whole)
	if errors.Is(failure, transaction.ErrDetached) {
		return failure
	}
	output := whole.String()
	faults, err := manager.Blame(context.WithoutCancel(ctx), work, output, failure == nil)
	if len(faults) == 0 {
		return errors.Join(p.withCause(manager, job, failure), err)
	}
	class, _ := manager.Cause(output)
	if faults[0].Script {
		class = api.ErrorInstall
	}
	var reasons []string
	for _, f := range faults[:min(len(faults), mostFaults)] {
		reasons = append(reasons, f.String())
		fmt.Fprintln(&job.Out.All, "failed:", f) // name the package here, because the end of the output may be about others
	}
	job.Out.Reset()
	cause := api.Failf(class, "%s", text.Some(reasons, len(faults), mostFaults))
	if failure != nil {
		cause = api.Failf(class, "%w (%w)", cause, failure)
	}
	return errors.Join(cause, err)
}

// nextKernelHasFailedScript reports whether the next boot would start a new kernel whose install script failed in an
// earlier patch set. Such a kernel may lack a driver, so later sets do not reboot the machine either.
func (p *Installer) nextKernelHasFailedScript(job *install.Job) (bool, error) {
	next := p.defaultKernel().Release
	if next == p.host.Machine.RunningKernel() {
		return false, nil
	}
	unfinished, err := rpm.IsUnfinishedKernel(p.store.Path(job.New.Name, fileScripts), next)
	if unfinished {
		fmt.Fprintf(&job.Out.All, "The machine does not reboot, because a script of kernel %s has failed; retry the patch set that has installed it.\n", next)
	}
	return unfinished, err
}

// withCause looks in the package manager's output for the reason for err. If it finds a reason, it adds the reason to err and
// clears the job's output. Otherwise it returns err unchanged.
func (p *Installer) withCause(manager packages.Manager, job *install.Job, err error) error {
	if err == nil || errors.Is(err, transaction.ErrDetached) {
		return err
	}
	class, reason := manager.Cause(job.Out.String())
	if reason == "" {
		return err
	}
	job.Out.Reset()
	return api.Failf(class, "%s (%w)", reason, err)
}

// run runs a command of the package manager, unless the command is empty. If the agent stops meanwhile, the result
// is available at its next start. The output goes to the job and to each writer in copies.
func (p *Installer) run(ctx context.Context, job *install.Job, command transaction.Command, copies ...io.Writer) error {
	if len(command.Argv) == 0 {
		return nil
	}
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	err := transaction.Run(ctx, p.transactionDir(job), command, io.MultiWriter(append(copies, &job.Out)...))
	if err == nil {
		job.Out.Reset()
	}
	return err
}

// compareWithPlan compares the installed packages with the plan, and stores the result in job.Patches. It returns an
// error if a package is not installed as approved.
func (p *Installer) compareWithPlan(ctx context.Context, job *install.Job) error {
	manager, work, err := p.managerAndJob(job)
	if err != nil || job.IsRollback {
		return err
	}
	job.Patches, err = manager.Observe(ctx, work)
	if err != nil {
		return err
	}
	for i, k := range job.Patches.Failed {
		if slices.ContainsFunc(job.Broken, func(c api.PackageChange) bool { return c.Name == k.Name && c.Installed == k.Installed }) {
			job.Patches.Failed[i].Reason = "its install failed, and the machine has " + cmp.Or(k.Installed, "no working version") + ": " + k.Reason
		}
	}
	if failed := job.Patches.Failed; len(failed) > 0 {
		return fmt.Errorf("%d packages are not installed as approved: %s (%s: %s)", len(failed), listNames(failed), failed[0].Name, failed[0].Reason)
	}
	return nil
}
