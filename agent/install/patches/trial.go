package patches

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"redflag/agent/host/boot"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
)

const (
	// A trial boot must start the agent within bootTime plus the step timeout. Otherwise the machine falls back to
	// its previous kernel.
	bootTime = 5 * time.Minute
	// fallbackPoll is how long the agent waits for a successful poll after the machine has fallen back to its
	// previous kernel and rolled back.
	fallbackPoll = time.Minute
)

func (p *Installer) grub() boot.GRUB { return boot.Of(p.host.Machine.System) }

// mayChangeBootLoader reports whether the agent may reconfigure the boot loader. It is false if reboots are only simulated, as in
// tests, because the agent would then change the real machine's boot loader.
func (p *Installer) mayChangeBootLoader() bool {
	return p.host.BootIDFile == "" || p.host.Machine.Root != ""
}

// pinKernel tells GRUB to keep booting the running kernel, before packages are installed. A new kernel thus becomes the default
// only after it has passed a trial boot. In a rollback, the function selects the previous kernel instead.
func (p *Installer) pinKernel(ctx context.Context, job *install.Job) error {
	if job.Trial.Returns {
		return p.pinOldKernel(ctx, job)
	}
	running := p.host.Machine.RunningKernel()
	if job.IsRollback || job.Trial.Previous != "" {
		return nil
	}
	if !mayRebootInRollback(job) || !p.mayChangeBootLoader() || !p.grub().CanHold(running) {
		return nil
	}
	if err := p.grub().Hold(ctx, running); err != nil { // not fatal: on some machines /boot is writable only while apt runs
		job.Log.Warn("a new kernel gets no trial boot", telemetry.KeyError, err)
		fmt.Fprintf(&job.Out.All, "a new kernel gets no trial boot: %v\n", err)
		p.unpinKernel(ctx, job)
		return nil
	}
	job.Trial.Previous = running
	return job.Save(&job.Progress)
}

// pinOldKernel tells GRUB to boot the previous kernel, for an operator's rollback. If that fails, the function plans the rollback
// again, so that the new kernel is removed before the reboot instead of afterwards.
func (p *Installer) pinOldKernel(ctx context.Context, job *install.Job) error {
	err := p.grub().Hold(ctx, job.Trial.Previous)
	if err == nil {
		return nil
	}
	job.Log.Warn("boot loader not set to the previous kernel", telemetry.KeyError, err)
	p.unpinKernel(ctx, job)
	job.Trial = install.Trial{}
	return p.planRemainingWork(ctx, job)
}

// PrepareReboot checks the new kernel, and tells GRUB to try that kernel once at the next boot. The
// trial also happens if somebody else reboots the machine.
func (p *Installer) PrepareReboot(ctx context.Context, job *install.Job) (err error) {
	if job.IsRollback {
		return p.CheckOldKernel(ctx, job)
	}
	if waited := job.BootID != ""; waited { // while the reboot waited, something else may have installed a kernel
		if err := p.pinKernel(ctx, job); err != nil {
			return err
		}
	}
	if err := p.checkDefaultKernel(job, !job.NoReboot); err != nil {
		return err
	}
	p.repairFirmware(job)
	if job.Trial.Previous == "" || (p.grub().Rejects() && !job.ForKernel) {
		return nil
	}
	job.Trial.New, err = p.grub().Try(ctx, bootTime+job.StepTimeout())
	if err != nil {
		return failTrial(job, "the trial boot could not be set up: "+err.Error())
	}
	if job.Trial.New == "" {
		job.Trial = install.Trial{}
		p.unpinKernel(ctx, job)
	}
	return nil
}

// unpinKernel lets GRUB boot its own default kernel again. An error is only logged, because it must not fail a good
// patch set, and unpinKernelAtEnd tries again at the end of the job.
func (p *Installer) unpinKernel(ctx context.Context, job *install.Job) {
	if err := p.grub().Release(ctx); err != nil {
		job.Log.Warn("boot configuration not restored", telemetry.KeyError, err)
	}
}

// runsNewKernel reports whether the machine runs the patch set's new kernel. It does not matter whether the trial boot or a
// person has selected that kernel.
func (p *Installer) runsNewKernel(job *install.Job) bool {
	return !job.IsRollback && p.RunsTrialKernel(job)
}

// RunsTrialKernel reports whether the machine runs the kernel that the job tries, or rolls back.
func (p *Installer) RunsTrialKernel(job *install.Job) bool {
	return job.Trial.New != job.Trial.Previous && job.Trial.New == p.host.Machine.RunningKernel()
}

// TrialHasStarted reports whether the agent has run during the last trial boot.
func (p *Installer) TrialHasStarted(job *install.Job) bool { return job.Trial.Started }

// failTrialIfServicesDown marks the trial boot as failed if err says that services are down while the new kernel
// runs. Otherwise that kernel would become the default.
func (p *Installer) failTrialIfServicesDown(job *install.Job, err error) error {
	if _, down := errors.AsType[servicesError](err); !down || !p.runsNewKernel(job) {
		return err
	}
	job.Trial.Failed = true
	return api.Failf(api.ErrorBoot, "%w", err)
}

// verifyTrial returns an error if the machine has fallen back to its previous kernel.
func (p *Installer) verifyTrial(ctx context.Context, job *install.Job) error {
	if job.IsRollback || job.Trial.New == "" {
		return nil
	}
	fellBack := p.grub().FellBack() && !p.runsNewKernel(job)
	interrupted := fellBack && job.Trial.Started // the trial kernel did start, so the machine was probably just switched off before the checks ended
	missed := p.grub().Due() && job.Restart == install.RestartSystem && job.Trial.New != p.host.Machine.RunningKernel()
	switch {
	case (interrupted || missed) && job.Trial.Repeats < install.MaxTries-1:
		job.Trial.Started = false
		job.Trial.Repeats++
		job.Restart = install.RestartSystem
		return install.ErrRebootAgain
	case job.Trial.Repeats > 0 && job.Restart != install.RestartSystem:
		return failTrial(job, "the trial boot of the kernel "+job.Trial.New+" was interrupted, and the machine has not rebooted for another")
	case missed:
		return failTrial(job, "GRUB has not tried the kernel "+job.Trial.New+", probably because it cannot write to its disk; "+
			"to do without a trial, approve with --reboot never")
	case fellBack:
		return failTrial(job, fmt.Sprintf("the kernel %s has failed its trial boot (a panic, no root file system, a hang or a power cut), "+
			"and the machine has returned to %s", job.Trial.New, p.host.Machine.RunningKernel()))
	}
	if err := p.grub().StopTimer(ctx); err != nil {
		job.Log.Warn("timer of the trial boot not stopped", telemetry.KeyError, err)
	}
	job.Trial.Started = true
	return job.Save(&job.Progress)
}

func failTrial(job *install.Job, why string) error {
	job.Trial.Failed = true
	job.Restart = install.RestartNone
	return api.Failf(api.ErrorBoot, "%s", why)
}

// confirmKernel makes the new kernel the default, by removing the agent's instruction to GRUB to boot the previous kernel. It
// first checks again that the new kernel runs, because after a power failure the health checks may have passed on the previous
// kernel.
func (p *Installer) confirmKernel(ctx context.Context, job *install.Job) error {
	if job.IsRollback || job.Trial.Previous == "" {
		return nil
	}
	if err := p.verifyTrial(ctx, job); err != nil {
		return err
	}
	p.unpinKernel(ctx, job)
	p.forgetRejection(job)
	return nil
}

// forgetRejection removes the running kernel from the list of rolled-back kernels, because that kernel has now proved to work.
func (p *Installer) forgetRejection(job *install.Job) {
	running := p.host.Machine.RunningKernel()
	r, err := p.readRebootRecord(job.New.Name)
	if err != nil || !slices.Contains(r.Rejected, running) {
		return
	}
	r.Rejected = slices.DeleteFunc(r.Rejected, func(release string) bool { return release == running })
	if err := durable.WriteJSON(p.store.Path(job.New.Name, fileReboots), r); err != nil {
		job.Log.Warn("working kernel not recorded", telemetry.KeyError, err)
	}
}

// needsFullRollback reports whether the job's failure requires a rollback of all packages of the patch set. That is so after a
// failed trial boot or health check. In a release upgrade, only the kernel is rolled back.
func needsFullRollback(job *install.Job) bool {
	return job.Trial.Failed || (job.Cause != nil && job.Cause.Class == api.ErrorHealth)
}

// planKernelRollback decides whether a rollback must reboot into the previous kernel before removing the running kernel. It
// records the decision in job.Trial.
func (p *Installer) planKernelRollback(ctx context.Context, job *install.Job) error {
	added, removed, err := p.runningKernelState(ctx, job)
	if err != nil {
		return err
	}
	_, before := setAndOldVersions(job)
	old := p.kernelBefore(before)
	runsAddedKernel := added && !removed
	mayReboot := mayRebootInRollback(job) && p.mayChangeBootLoader()
	canPin := runsAddedKernel && mayReboot && p.grub().CanHold(old)
	if canPin && p.checkBootable(job, p.grub().Held(old)) == nil {
		job.Trial.Previous = old
	}
	running := p.host.Machine.RunningKernel()
	job.Trial.Returns = job.Trial.Previous != running && p.host.Machine.HasKernel(job.Trial.Previous)
	if job.Trial.Returns {
		job.Trial.New = running
	}
	return nil
}

// beginKernelRollback cancels a pending trial boot after a failed install, and pins GRUB to the previous kernel if
// the rollback must reboot into it.
func (p *Installer) beginKernelRollback(ctx context.Context, job *install.Job) error {
	if job.Trial.Previous != "" {
		if err := p.grub().Cancel(ctx); err != nil {
			job.Log.Warn("trial boot not cancelled", telemetry.KeyError, err)
		}
	}
	// record the sizes now, because the rollback may remove the running kernel's files
	if err := p.recordBootFiles(job); err != nil {
		job.Log.Warn("sizes of the running kernel's files not recorded", telemetry.KeyError, err)
	}
	was := job.Trial
	if err := p.planKernelRollback(ctx, job); err != nil || job.Trial == was {
		return err
	}
	if job.Trial.Previous != was.Previous {
		if err := p.grub().Hold(ctx, job.Trial.Previous); err != nil {
			job.Log.Warn("boot loader not set to the previous kernel", telemetry.KeyError, err)
			job.Trial = was
		}
	}
	if job.Trial.Returns && !was.Returns {
		job.Cause = &api.Failure{Class: job.Cause.Class, Message: install.ClipCause("with the kernel " + job.Trial.New + ": " + job.Cause.Message)}
	}
	return job.Save(&job.Progress)
}

// ContinueRevert reports whether a rollback has rebooted into the previous kernel, and must now remove the new one.
func (p *Installer) ContinueRevert(job *install.Job) bool {
	if !p.isBackOnOldKernel(job) {
		return false
	}
	job.Trial.Returns = false
	return true
}

// isBackOnOldKernel reports whether a rollback has rebooted into the previous kernel.
func (p *Installer) isBackOnOldKernel(job *install.Job) bool {
	return job.Trial.Returns && job.Trial.Previous == p.host.Machine.RunningKernel()
}

// mustRebootToOldKernel reports whether a rollback still has to reboot into the previous kernel.
func (p *Installer) mustRebootToOldKernel(job *install.Job) bool {
	return job.Trial.Returns && !p.isBackOnOldKernel(job)
}

// finishKernelRollback removes the new kernel once an operator's rollback has rebooted into the previous one.
func (p *Installer) finishKernelRollback(ctx context.Context, job *install.Job) error {
	if !p.isBackOnOldKernel(job) {
		return nil
	}
	if err := p.planRemainingWork(ctx, job); err != nil {
		return err
	}
	return p.runPackageManager(ctx, job)
}

// offlineAfterFallback reports whether the machine cannot reach a node although it has fallen back to its previous kernel. The
// patch set's other packages were still installed during that boot, so they may be the cause. Another reboot may then help.
func (p *Installer) offlineAfterFallback(ctx context.Context, job *install.Job) bool {
	if !job.Trial.Failed || !p.grub().FellBack() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, fallbackPoll)
	defer cancel()
	return p.host.Polled(ctx) != nil
}

// unpinKernelAtEnd lets GRUB boot its own default kernel again at the end of a job, even if an earlier job has pinned GRUB to a
// kernel. After a rollback, GRUB stays pinned if its default is the rolled-back kernel.
func (p *Installer) unpinKernelAtEnd(ctx context.Context, job *install.Job) error {
	switch {
	case !p.mayChangeBootLoader() || keepsKernelPinned(job):
		return nil
	case job.IsRollback:
		return p.rejectKernel(ctx, job)
	case needsFullRollback(job) && job.Trial.Previous != "":
		err := p.grub().RestoreInitramfs()
		return errors.Join(err, p.rejectKernel(ctx, job))
	default:
		return p.grub().Release(ctx)
	}
}

// rejectKernel records that the new kernel was rolled back. It also lets GRUB boot its own default kernel again, unless that
// default is a rolled-back kernel.
func (p *Installer) rejectKernel(ctx context.Context, job *install.Job) error {
	if job.Trial.New == "" {
		return p.grub().Release(ctx)
	}
	r, readErr := p.readRebootRecord(job.New.Name)
	r.Rejected = append(r.Rejected, job.Trial.New)
	if err := errors.Join(readErr, p.grub().Release(ctx, r.Rejected...)); err != nil {
		return err
	}
	r.Rejected = slices.DeleteFunc(slices.Compact(r.Rejected), func(release string) bool {
		return release == job.Trial.Previous || !p.host.Machine.HasKernel(release)
	})
	set, _ := setAndOldVersions(job)
	r.RejectedBy = set.Version
	return durable.WriteJSON(p.store.Path(job.New.Name, fileReboots), r)
}
