package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"time"

	"redflag/agent/host/versions"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
)

// revertStage does the work of one stage of a rollback.
func (e *Engine) revertStage(ctx context.Context, how Installer, job *Job) error {
	steady := context.WithoutCancel(ctx)
	switch job.Stage {
	case StageReverting:
		return e.revert(steady, how, job)
	case StageRevertRebooting:
		return e.reboot(ctx, how, job)
	case StageRevertVerifying:
		if k, ok := how.(KernelChanger); ok && k.ContinueRevert(job) {
			job.Restart = RestartNone
			job.Stuck = "" // the rest of the rollback determines anew what could not be restored
			return e.enterStage(job, StageReverting)
		}
		var err error
		if v, ok := how.(RevertVerifier); ok {
			err = v.VerifyRevert(steady, job)
		}
		if err == nil {
			return e.enterStage(job, StageFailing)
		}
		job.Log.Warn("old version does not run after the reboot", telemetry.KeyError, err)
		if job.Restart == RestartNone { // the machine has refused to restart
			job.addRollbackFailure(err.Error())
			return e.enterStage(job, StageFailing)
		}
		if job.Tries >= MaxTries {
			job.addRollbackFailure(fmt.Sprintf("after %d reboots: %v", job.Tries, e.withOutput(job, err)))
			return e.enterStage(job, StageFailing)
		}
		tries := job.Tries
		job.Stage = StageRevertRebooting
		job.resumed = false
		job.Tries = tries
		return e.save(job)
	case StageFailing:
		if err := how.AfterRevert(steady, job); err != nil {
			job.Log.Warn("failure handler failed", telemetry.KeyError, e.withOutput(job, err))
		}
		return e.enterStage(job, StageCleaning)
	default:
		return fmt.Errorf("the journal names a stage %q that this agent does not know", job.Stage)
	}
}

func (e *Engine) revert(ctx context.Context, how Installer, job *Job) error {
	e.useReserve(job)
	var err error
	for range revertTries {
		err = e.revertOrKeep(ctx, how, job)
		if err == nil || errors.Is(err, ErrNoRollback) {
			break
		}
		if errors.Is(err, transaction.ErrDetached) {
			return err
		}
		job.Log.Warn("rollback failed, trying again", telemetry.KeyError, err)
		time.Sleep(e.Host.pauseBetweenReverts())
	}
	switched := err == nil
	if err != nil {
		job.Stuck = ClipCause(e.withOutput(job, err).Error())
		_, inPart := how.(PartialReverter) // it has decided itself which version is current after an install
		if (job.IsRollback || (job.Earlier && !inPart)) && job.Old != nil {
			e.restoreCurrentRecord(how, job, *job.Old)
			switched = true
		}
	} else if job.Old != nil {
		job.Log.Info("previous version restored", "version", job.Old.Version)
	}
	if switched {
		e.restartAfterRevert(ctx, job)
	}
	if k, ok := how.(KernelChanger); ok && k.RevertNeedsReboot(ctx, job) {
		job.Restart = RestartSystem
		job.BootID, _ = e.Host.BootID() // errors are ignored here, because Engine.reboot reports them
	} else if err != nil {
		return e.enterStage(job, StageFailing)
	}
	switch job.Restart {
	case RestartSystem, RestartModule:
		return e.enterStage(job, StageRevertRebooting)
	case RestartAgent:
		if err := e.enterStage(job, StageFailing); err != nil {
			return err
		}
		return ErrRestart
	default:
		return e.enterStage(job, StageFailing)
	}
}

// addRollbackFailure appends a reason why the rollback has failed to the job's record.
func (j *Job) addRollbackFailure(why string) {
	if j.Stuck != "" {
		why = j.Stuck + "; " + why
	}
	j.Stuck = ClipCause(why)
}

// restoreCurrentRecord records old as the current version again after an operator's rollback has failed. Otherwise a second rollback would
// go back one version too far. The machine itself may have a mix of both versions.
func (e *Engine) restoreCurrentRecord(how Installer, job *Job, old versions.Record) {
	if r, ok := how.(PartialReverter); !ok || !r.RolledBackInPart(job) { // after a partial rollback the version stays marked as good, or the nodes would send it again
		old.Unproven = true
	}
	if err := errors.Join(e.Store.SaveRecord(old), e.Store.SwitchTo(old.Name, old.FolderName())); err != nil {
		job.Log.Warn("version before the rollback not recorded as current", telemetry.KeyError, err)
	}
}

// reboot reboots the machine, or lets an update module perform its own restart, during an install or a rollback. A module that
// has rebooted the whole machine is not asked to restart again afterwards.
func (e *Engine) reboot(ctx context.Context, how Installer, job *Job) error {
	next := StageVerifying
	returning := job.Stage == StageRevertRebooting
	if returning {
		next = StageRevertVerifying
	}
	if job.Restart == RestartModule {
		if job.resumed && (returning || !job.Awaits) {
			return e.afterReboot(job, next)
		}
		r := how.(rebooter) //nolint:forcetypeassert // only a rebooter returns RestartModule
		if err := job.beforeRestart(ctx); err != nil {
			return err
		}
		if job.Awaits {
			job.Awaits = false
			if err := e.save(job); err != nil {
				return err
			}
		}
		call := r.reboot
		if returning {
			call = r.revertReboot
		}
		// Use the cancellable context. A module that reboots the machine may block until the shutdown, and must not delay the
		// agent's exit.
		err := call(ctx, job)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil && !returning {
			return e.startRollback(job, err)
		}
		return e.afterReboot(job, next)
	}
	boot, err := e.Host.BootID()
	if err != nil && returning { // a rollback cannot be rolled back
		job.addRollbackFailure(err.Error())
		return e.enterStage(job, StageFailing)
	}
	if err != nil {
		return e.startRollback(job, err)
	}
	if job.resumed && job.BootID != "" && boot != job.BootID {
		return e.afterReboot(job, next)
	}
	mayStayPending := job.Spec().Kind().IsSetup() && job.Spec().Reboot != api.RebootAlways
	if mayStayPending && job.Tries == 0 && e.Host.rebootWouldClosePrograms() {
		return e.skipRebootForUser(job, next)
	}
	if job.Tries >= MaxTries {
		return e.afterSkippedReboot(ctx, how, job, next, job.notRebootedError())
	}
	if k, ok := how.(KernelChanger); ok && returning {
		if err := k.CheckOldKernel(context.WithoutCancel(ctx), job); err != nil {
			job.addRollbackFailure(err.Error())
			return e.enterStage(job, StageFailing)
		}
	}
	if job.BootID != boot && !returning { // record the boot ID now, so that a reboot by somebody else counts while this one waits
		if err := prepareReboot(ctx, how, job); err != nil {
			return e.startRollback(job, err)
		}
		job.BootID = boot
		if err := e.save(job); err != nil {
			return err
		}
	}
	if err := job.beforeRestart(ctx); err != nil {
		if why, ok := errors.AsType[StayUpError](err); ok {
			job.Late = job.resumed
			return e.afterSkippedReboot(ctx, how, job, next, why)
		}
		return err
	}
	if job.resumed && job.Tries == 0 && !returning { // the machine may have changed during the wait
		if err := prepareReboot(ctx, how, job); err != nil {
			return e.startRollback(job, err)
		}
	}
	job.BootID = boot
	job.Tries = job.Tries + 1
	if err := e.save(job); err != nil {
		return err
	}
	job.Log.Info("machine reboots for the install", "try", job.Tries)
	err = e.Host.Reboot(context.WithoutCancel(ctx))
	if err != nil {
		job.Log.Warn("reboot failed", telemetry.KeyError, err)
	}
	job.resumed = true
	job.refusal = err
	wait := e.Host.GoesDownWithin()
	_, usable := how.(Postponer)
	exit, ended := errors.AsType[*exec.ExitError](err)
	cannotRun := errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
	if usable && !returning && cannotRun {
		return e.startRollback(job, fmt.Errorf("the reboot command cannot be run: %w", err))
	}
	refused := usable && ended && exit.Exited() // a command that was killed by a signal means that the shutdown has begun
	if refused {
		wait = min(wait, refusalWait)
	}
	if !backoff.Sleep(ctx, wait) {
		return context.Cause(ctx)
	}
	if refused {
		return e.afterSkippedReboot(ctx, how, job, next, err)
	}
	return nil // the next call tries again, or gives up after MaxTries
}

func prepareReboot(ctx context.Context, how Installer, job *Job) error {
	if k, ok := how.(KernelChanger); ok {
		return k.PrepareReboot(context.WithoutCancel(ctx), job)
	}
	return nil
}

// skipRebootForUser continues an install without the reboot that a Windows installer has asked for, because a user
// is logged on. It records the reboot as pending.
func (e *Engine) skipRebootForUser(job *Job, next Stage) error {
	fmt.Fprintln(&job.Out.All, "the machine should reboot, and has not because a user is logged on")
	if err := notePendingReboot("the installer of " + job.New.Name + " needs it, and a user was logged on"); err != nil {
		job.Log.Warn("pending reboot not recorded", telemetry.KeyError, err)
	}
	job.Restart = RestartNone
	job.BootID = ""
	return e.enterStage(job, next)
}

// notRebootedError returns the error for a job whose reboot commands have had no effect.
func (j *Job) notRebootedError() error {
	if j.refusal != nil {
		return fmt.Errorf("the machine did not reboot in %d tries: %w", j.Tries, j.refusal)
	}
	return fmt.Errorf("the machine did not reboot in %d tries", j.Tries)
}

func (j *Job) beforeRestart(ctx context.Context) error {
	if j.BeforeRestart != nil {
		undo := j.Stage == StageRevertRebooting
		err := j.BeforeRestart(ctx, undo)
		if _, staysUp := errors.AsType[StayUpError](err); staysUp || (err != nil && !undo) {
			return err
		}
	}
	return context.Cause(ctx)
}

// afterReboot moves the job to the stage next after a reboot. It keeps the count of tries, to prevent a reboot loop.
func (e *Engine) afterReboot(job *Job, next Stage) error {
	tries := max(job.Tries, 1)
	if next == StageRevertVerifying && job.Restart == RestartModule {
		tries = job.Tries + 1
	}
	job.Stage = next
	job.resumed = false
	job.Tries = tries
	job.BootID = ""
	return e.save(job)
}

// afterSkippedReboot handles a reboot that did not happen, for the reason err. The install of a Postponer continues, and the reboot stays
// pending. Any other install is rolled back. If the job was already rolling back, the rollback fails.
func (e *Engine) afterSkippedReboot(ctx context.Context, how Installer, job *Job, next Stage, err error) error {
	if p, ok := how.(Postponer); ok {
		p.PostponeReboot(job, err)
		job.Restart = RestartNone
		job.BootID = ""
		if next == StageVerifying && !job.Late { // the restarts were left to the reboot
			if err := e.restartAfterApply(context.WithoutCancel(ctx), how, job); err != nil {
				return e.startRollback(job, err)
			}
		}
		return e.enterStage(job, next)
	}
	if next == StageVerifying {
		return e.startRollback(job, err)
	}
	job.Stuck = ClipCause(err.Error())
	return e.enterStage(job, StageFailing)
}
