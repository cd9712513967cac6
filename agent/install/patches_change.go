package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"redflag/agent/packages"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/rpm"
	"redflag/agent/packages/transaction"
	"redflag/agent/process"
	"redflag/api"
	"redflag/internal/text"
)

const (
	// fileScripts lists the installed versions whose scripts have failed.
	fileScripts = "scripts.json"
	// mostFaults is the number of failed packages whose reasons an error has.
	mostFaults = 3
)

// prepare plans and fetches, and repeats both if the installed packages have changed meanwhile. A
// download can take hours, and the package manager resolves dependencies again when it installs.
func (p *patchInstaller) prepare(ctx context.Context, job *Job, manager packages.Manager, work *patchset.Job) (*patchset.Plan, error) {
	for range maxTries {
		before, err := manager.Packages(ctx)
		if err != nil {
			return nil, err
		}
		if job.Kept {
			if err := p.invert(ctx, job, manager, work); err != nil {
				return nil, err
			}
		}
		plan, err := manager.Prepare(ctx, work, &job.out)
		if err != nil {
			return nil, err
		}
		if after, err := manager.Packages(ctx); err != nil || slices.Equal(before, after) {
			return plan, err
		}
	}
	return nil, api.Failf(api.ErrorRefused, "another program keeps changing the packages of the machine")
}

// changePackages carries out the plan, or what an earlier run of the agent has left of it.
func (p *patchInstaller) changePackages(ctx context.Context, job *Job) error {
	if err := p.replan(ctx, job); err != nil {
		return err
	}
	if err := p.resume(ctx, job); err != nil {
		return err
	}
	return p.upgrade(ctx, job)
}

// replan plans the rest of an install that an earlier version of the agent began without a plan: a
// patch set can upgrade the agent's own package.
func (p *patchInstaller) replan(ctx context.Context, job *Job) error {
	manager, work, err := p.current(job)
	if err != nil {
		return err
	}
	if _, err := work.Plan(); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := transaction.Wait(ctx, p.transactionDir(job)); err != nil {
		return err
	}
	_, err = manager.Prepare(ctx, work, &job.out)
	return err
}

// resume plans the rest of an install whose package manager died together with the agent, as in a power
// cut. The machine is no longer in the state for which the plan was made.
func (p *patchInstaller) resume(ctx context.Context, job *Job) error {
	if !job.resumed {
		return nil
	}
	return p.planRest(ctx, job)
}

// planRest plans what is left to do, unless the package manager is at work.
func (p *patchInstaller) planRest(ctx context.Context, job *Job) error {
	if transaction.Pending(p.transactionDir(job)) {
		return nil
	}
	manager, work, err := p.current(job)
	if err != nil {
		return err
	}
	plan, err := work.Plan()
	if err != nil {
		return err
	}
	work.Begun = plan.All()
	_, err = p.prepare(ctx, job, manager, work)
	return err
}

// upgrade runs the package manager, if there is something to do. The agent can restart
// meanwhile.
func (p *patchInstaller) upgrade(ctx context.Context, job *Job) error {
	manager, work, err := p.current(job)
	if err != nil {
		return err
	}
	command, err := manager.Command(work, job.timeout())
	if err != nil {
		return err
	}
	if !job.Kept {
		return p.runAndBlame(ctx, job, manager, work, command)
	}
	run := func() error { return p.because(manager, job, p.run(ctx, job, command)) }
	if job.Old == nil {
		return run()
	}
	plan, err := work.Plan()
	if err != nil {
		return err
	}
	err = p.configuration(job, manager).rollBack(ctx, job.Old, plan.Changes, run)
	return p.eraseKernels(ctx, job, err)
}

// runAndBlame runs the command that installs a set. It fails if the command does, or if a package's script has failed.
func (p *patchInstaller) runAndBlame(ctx context.Context, job *Job, manager packages.Manager, work *patchset.Job, command transaction.Command) error {
	whole := &process.Tail{Keep: transaction.MaxOutput}
	failure := p.run(ctx, job, command, whole)
	if errors.Is(failure, transaction.ErrDetached) {
		return failure
	}
	output := whole.String()
	faults, err := manager.Blame(context.WithoutCancel(ctx), work, output, failure == nil)
	if len(faults) == 0 {
		return errors.Join(p.because(manager, job, failure), err)
	}
	class, _ := manager.Cause(output)
	if faults[0].Script {
		class = api.ErrorInstall
	}
	var reasons []string
	for _, f := range faults[:min(len(faults), mostFaults)] {
		reasons = append(reasons, f.String())
		fmt.Fprintln(&job.out.all, "failed:", f) // the end of the output may be about other packages
	}
	job.out.Reset()
	cause := api.Failf(class, "%s", text.Some(reasons, len(faults), mostFaults))
	if failure != nil {
		cause = api.Failf(class, "%w (%w)", cause, failure)
	}
	return errors.Join(cause, err)
}

// awaitsScripts reports whether the next boot would start a new kernel whose script has failed in an earlier set. The
// kernel may lack a driver, so the machine does not reboot for a later set either.
func (p *patchInstaller) awaitsScripts(job *Job) (bool, error) {
	next := p.defaultKernel().Release
	if next == p.host.Machine.RunningKernel() {
		return false, nil
	}
	unfinished, err := rpm.IsUnfinishedKernel(p.store.Path(job.New.Name, fileScripts), next)
	if unfinished {
		fmt.Fprintf(&job.out.all, "The machine does not reboot, because a script of kernel %s has failed; retry the patch set that has installed it.\n", next)
	}
	return unfinished, err
}

// because replaces the package manager's output with the reason for the failure, if the output has one.
func (p *patchInstaller) because(manager packages.Manager, job *Job, err error) error {
	if err == nil || errors.Is(err, transaction.ErrDetached) {
		return err
	}
	class, reason := manager.Cause(job.out.String())
	if reason == "" {
		return err
	}
	job.out.Reset()
	return api.Failf(class, "%s (%w)", reason, err)
}

// run runs a command of the package manager, if there is one. If the agent stops meanwhile,
// the result is available at its next start. copies get the output too.
func (p *patchInstaller) run(ctx context.Context, job *Job, command transaction.Command, copies ...io.Writer) error {
	if len(command.Argv) == 0 {
		return nil
	}
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	err := transaction.Run(ctx, p.transactionDir(job), command, io.MultiWriter(append(copies, &job.out)...))
	if err == nil {
		job.out.Reset()
	}
	return err
}

// observe compares the machine with the plan, and records the result.
func (p *patchInstaller) observe(ctx context.Context, job *Job) error {
	manager, work, err := p.current(job)
	if err != nil || job.Kept {
		return err
	}
	if job.Patches, err = manager.Observe(ctx, work); err != nil {
		return err
	}
	for i, k := range job.Patches.Failed {
		if slices.ContainsFunc(job.Broken, func(c api.PackageChange) bool { return c.Name == k.Name && c.Installed == k.Installed }) {
			job.Patches.Failed[i].Reason = "its install failed, and the machine has " + cmp.Or(k.Installed, "no working version") + ": " + k.Reason
		}
	}
	if failed := job.Patches.Failed; len(failed) > 0 {
		return fmt.Errorf("%d packages are not installed as approved: %s (%s: %s)", len(failed), names(failed), failed[0].Name, failed[0].Reason)
	}
	return nil
}
