package install

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"redflag/agent/boot"
	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/telemetry"
)

const (
	// bootTime and the step's time-out together are how long a trial boot may take to start the agent.
	bootTime = 5 * time.Minute
	// fallbackPoll is how long a machine that is back on its previous kernel may take to poll after its rollback.
	fallbackPoll = time.Minute
)

// errRestartAgain says that the install continues at its restart.
var errRestartAgain = errors.New("the trial boot is repeated")

// Trial is the progress of a patch set with GRUB, which boots a new kernel once.
type Trial struct {
	// Previous is the release of the kernel on which GRUB is held, and New that of the kernel that is tried or rolled back.
	Previous string `json:"previous,omitempty"`
	New      string `json:"new,omitempty"`
	// Started says that the agent has run in the last trial boot. Repeats counts the trials after the first.
	Started bool `json:"started,omitempty"`
	Repeats int  `json:"repeats,omitempty"`
	// Failed says that the trial has failed, so that the whole set is rolled back.
	Failed bool `json:"failed,omitempty"`
	// Returns says that a rollback leaves the running kernel installed until the machine has restarted into Previous.
	Returns bool `json:"returns,omitempty"`
}

func (p *patchInstaller) grub() boot.GRUB { return boot.Of(p.host.Machine.System) }

// ownsBoot is false if the agent's restarts are only played, beside the boot loader of a real machine.
func (p *patchInstaller) ownsBoot() bool {
	return p.host.BootIDFile == "" || p.host.Machine.Root != ""
}

// holdKernel keeps GRUB on the kernel that works, before the package manager can make another one the default.
func (p *patchInstaller) holdKernel(ctx context.Context, job *Job) error {
	if job.Trial.Returns {
		return p.holdForReturn(ctx, job)
	}
	running := p.host.Machine.RunningKernel()
	if job.Kept || job.Trial.Previous != "" || !job.mayRestartBack() || !p.ownsBoot() || !p.grub().CanHold(running) {
		return nil
	}
	if err := p.grub().Hold(ctx, running); err != nil { // /boot may be writable only while apt runs
		job.Log.Warn("a new kernel gets no trial boot", telemetry.KeyError, err)
		fmt.Fprintf(&job.out.all, "a new kernel gets no trial boot: %v\n", err)
		p.endHold(ctx, job)
		return nil
	}
	job.Trial.Previous = running
	return job.Save(&job.Progress)
}

// holdForReturn is holdKernel for a rollback by command. If /boot cannot be written, that removes the kernel before the restart.
func (p *patchInstaller) holdForReturn(ctx context.Context, job *Job) error {
	err := p.grub().Hold(ctx, job.Trial.Previous)
	if err == nil {
		return nil
	}
	job.Log.Warn("boot loader not set to the previous kernel", telemetry.KeyError, err)
	p.endHold(ctx, job)
	job.Trial = Trial{}
	return p.planRest(ctx, job)
}

// prepareRestart implements restartPreparer. The next boot is the trial, whoever causes it.
func (p *patchInstaller) prepareRestart(ctx context.Context, job *Job) (err error) {
	if job.Kept {
		return p.checkReturn(ctx, job)
	}
	if waited := job.BootID != ""; waited { // a kernel may have come from elsewhere
		if err := p.holdKernel(ctx, job); err != nil {
			return err
		}
	}
	if err := p.checkDefaultKernel(job, !job.NoReboot); err != nil {
		return err
	}
	if job.Trial.Previous == "" || (p.grub().Rejects() && !job.ForKernel) {
		return nil
	}
	job.Trial.New, err = p.grub().Try(ctx, bootTime+job.timeout())
	if err != nil {
		return job.failTrial("the trial boot could not be set up: " + err.Error())
	}
	if job.Trial.New == "" {
		job.Trial = Trial{}
		p.endHold(ctx, job)
	}
	return nil
}

// endHold does not fail a good set: releaseKernel tries again.
func (p *patchInstaller) endHold(ctx context.Context, job *Job) {
	if err := p.grub().Release(ctx); err != nil {
		job.Log.Warn("boot configuration not restored", telemetry.KeyError, err)
	}
}

// runsNewKernel reports whether the kernel on trial runs, even if somebody has chosen it by hand.
func (p *patchInstaller) runsNewKernel(job *Job) bool {
	return !job.Kept && job.Trial.New != job.Trial.Previous && job.Trial.New == p.host.Machine.RunningKernel()
}

// blameKernel fails the trial if services are down with the new kernel, which would otherwise become the default.
func (p *patchInstaller) blameKernel(job *Job, err error) error {
	if _, down := errors.AsType[servicesError](err); !down || !p.runsNewKernel(job) {
		return err
	}
	job.Trial.Failed = true
	return api.Failf(api.ErrorBoot, "%w", err)
}

// verifyTrial returns an error if the machine has fallen back to its previous kernel.
func (p *patchInstaller) verifyTrial(ctx context.Context, job *Job) error {
	if job.Kept || job.Trial.New == "" {
		return nil
	}
	fellBack := p.grub().FellBack() && !p.runsNewKernel(job)
	interrupted := fellBack && job.Trial.Started // many machines are switched off at night
	missed := p.grub().Due() && job.Restart == RestartSystem && job.Trial.New != p.host.Machine.RunningKernel()
	switch {
	case (interrupted || missed) && job.Trial.Repeats < maxTries-1:
		job.Trial.Started = false
		job.Trial.Repeats++
		job.Restart = RestartSystem
		return errRestartAgain
	case job.Trial.Repeats > 0 && job.Restart != RestartSystem:
		return job.failTrial("the trial boot of the kernel " + job.Trial.New + " was interrupted, and the machine has not rebooted for another")
	case missed:
		return job.failTrial("GRUB has not tried the kernel " + job.Trial.New + ", probably because it cannot write to its disk; " +
			"to do without a trial, approve with --reboot never")
	case fellBack:
		return job.failTrial(fmt.Sprintf("the kernel %s has failed its trial boot (a panic, no root file system, a hang or a power cut), "+
			"and the machine has returned to %s", job.Trial.New, p.host.Machine.RunningKernel()))
	}
	if err := p.grub().StopTimer(ctx); err != nil {
		job.Log.Warn("timer of the trial boot not stopped", telemetry.KeyError, err)
	}
	job.Trial.Started = true
	return job.Save(&job.Progress)
}

func (j *Job) failTrial(why string) error {
	j.Trial.Failed = true
	j.Restart = RestartNone
	return api.Failf(api.ErrorBoot, "%s", why)
}

// confirmKernel lets GRUB follow its own default again. The machine may have lost its power during the checks, and
// passed them with the previous kernel.
func (p *patchInstaller) confirmKernel(ctx context.Context, job *Job) error {
	if job.Kept || job.Trial.Previous == "" {
		return nil
	}
	if err := p.verifyTrial(ctx, job); err != nil {
		return err
	}
	p.endHold(ctx, job)
	p.forgetRejection(job)
	return nil
}

// forgetRejection takes the running kernel off the list of rejected ones, because it has worked now.
func (p *patchInstaller) forgetRejection(job *Job) {
	running := p.host.Machine.RunningKernel()
	r, err := p.restarts(job.New.Name)
	if err != nil || !slices.Contains(r.Rejected, running) {
		return
	}
	r.Rejected = slices.DeleteFunc(r.Rejected, func(release string) bool { return release == running })
	if err := durable.WriteJSON(p.store.Path(job.New.Name, fileRestarts), r); err != nil {
		job.Log.Warn("working kernel not recorded", telemetry.KeyError, err)
	}
}

// undoesAll reports whether the failure of a patch set rolls all its packages back. Of a release upgrade, it only
// rejects the kernel.
func (j *Job) undoesAll() bool {
	return j.Trial.Failed || (j.Cause != nil && j.Cause.Class == api.ErrorHealth)
}

// planReturn decides whether a rollback restarts into the previous kernel before it removes the running one.
func (p *patchInstaller) planReturn(ctx context.Context, job *Job) error {
	added, removed, err := p.runningKernel(ctx, job)
	if err != nil {
		return err
	}
	_, before := job.setAndBefore()
	old := p.kernelBefore(before)
	if added && !removed && job.mayRestartBack() && p.ownsBoot() && p.grub().CanHold(old) && p.cannotBoot(job, p.grub().Held(old)) == nil {
		job.Trial.Previous = old
	}
	running := p.host.Machine.RunningKernel()
	job.Trial.Returns = job.Trial.Previous != running && p.host.Machine.HasKernel(job.Trial.Previous)
	if job.Trial.Returns {
		job.Trial.New = running
	}
	return nil
}

// beginReturn is planReturn for the rollback of a failed install, which usually holds the right kernel already.
func (p *patchInstaller) beginReturn(ctx context.Context, job *Job) error {
	if job.Trial.Previous != "" {
		if err := p.grub().Cancel(ctx); err != nil {
			job.Log.Warn("trial boot not cancelled", telemetry.KeyError, err)
		}
	}
	if err := p.noteBootFiles(job); err != nil { // the rollback may remove those of the running kernel
		job.Log.Warn("sizes of the running kernel's files not recorded", telemetry.KeyError, err)
	}
	was := job.Trial
	if err := p.planReturn(ctx, job); err != nil || job.Trial == was {
		return err
	}
	if job.Trial.Previous != was.Previous {
		if err := p.grub().Hold(ctx, job.Trial.Previous); err != nil {
			job.Log.Warn("boot loader not set to the previous kernel", telemetry.KeyError, err)
			job.Trial = was
		}
	}
	if job.Trial.Returns && !was.Returns {
		job.Cause = &api.Failure{Class: job.Cause.Class, Message: clip("with the kernel " + job.Trial.New + ": " + job.Cause.Message)}
	}
	return job.Save(&job.Progress)
}

// returned implements returner.
func (p *patchInstaller) returned(job *Job) bool {
	return job.Trial.Returns && job.Trial.Previous == p.host.Machine.RunningKernel()
}

// leavesKernel reports whether a rollback has yet to restart into the previous kernel.
func (p *patchInstaller) leavesKernel(job *Job) bool { return job.Trial.Returns && !p.returned(job) }

// finishReturn removes the kernel that a rollback by command has left with its restart.
func (p *patchInstaller) finishReturn(ctx context.Context, job *Job) error {
	if !p.returned(job) {
		return nil
	}
	if err := p.planRest(ctx, job); err != nil {
		return err
	}
	return p.upgrade(ctx, job)
}

// offlineAfterFallback reports whether the previous kernel has not brought the machine online. It has booted with the
// set's other packages, which may be the cause.
func (p *patchInstaller) offlineAfterFallback(ctx context.Context, job *Job) bool {
	if !job.Trial.Failed || !p.grub().FellBack() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, fallbackPoll)
	defer cancel()
	return p.host.Polled(ctx) != nil
}

// releaseKernel ends the hold of a finished job, or one that an earlier job has left.
func (p *patchInstaller) releaseKernel(ctx context.Context, job *Job) error {
	switch {
	case !p.ownsBoot() || job.keepsHold():
		return nil
	case job.Kept:
		return p.rejectKernel(ctx, job)
	case job.undoesAll() && job.Trial.Previous != "":
		err := p.grub().RestoreInitramfs()
		return errors.Join(err, p.rejectKernel(ctx, job))
	default:
		return p.grub().Release(ctx)
	}
}

// rejectKernel ends the hold after a rollback, unless GRUB would then boot the kernel that was rolled back.
func (p *patchInstaller) rejectKernel(ctx context.Context, job *Job) error {
	if job.Trial.New == "" {
		return p.grub().Release(ctx)
	}
	r, readErr := p.restarts(job.New.Name)
	r.Rejected = append(r.Rejected, job.Trial.New)
	if err := errors.Join(readErr, p.grub().Release(ctx, r.Rejected...)); err != nil {
		return err
	}
	r.Rejected = slices.DeleteFunc(slices.Compact(r.Rejected), func(release string) bool {
		return release == job.Trial.Previous || !p.host.Machine.HasKernel(release)
	})
	set, _ := job.setAndBefore()
	r.RejectedBy = set.Version
	return durable.WriteJSON(p.store.Path(job.New.Name, fileRestarts), r)
}
