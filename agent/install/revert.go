package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"time"

	"redflag/agent/packages/transaction"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/telemetry"
)

// revertStage does the work of one stage of a rollback.
func (e *Engine) revertStage(ctx context.Context, how installer, job *Job) error {
	steady := context.WithoutCancel(ctx)
	switch job.Stage {
	case StageReverting:
		return e.revert(steady, how, job)
	case StageRevertRebooting:
		return e.reboot(ctx, how, job)
	case StageRevertVerifying:
		if r, ok := how.(returner); ok && r.returned(job) {
			job.Trial.Returns = false
			job.Restart = RestartNone
			job.Stuck = "" // the second part finds out what is left
			return e.to(job, StageReverting)
		}
		var err error
		if v, ok := how.(revertVerifier); ok {
			err = v.verifyRevert(steady, job)
		}
		if err == nil {
			return e.to(job, StageFailing)
		}
		job.Log.Warn("old version does not run after the reboot", telemetry.KeyError, err)
		if job.Restart == RestartNone { // the machine has refused to restart
			job.addStuck(err.Error())
			return e.to(job, StageFailing)
		}
		if job.Tries >= maxTries {
			job.addStuck(fmt.Sprintf("after %d reboots: %v", job.Tries, e.explain(job, err)))
			return e.to(job, StageFailing)
		}
		tries := job.Tries
		job.Stage, job.resumed, job.Tries = StageRevertRebooting, false, tries
		return e.save(job)
	case StageFailing:
		if err := how.failed(steady, job); err != nil {
			job.Log.Warn("failure handler failed", telemetry.KeyError, e.explain(job, err))
		}
		return e.to(job, StageCleaning)
	default:
		return fmt.Errorf("the journal names a stage %q that this agent does not know", job.Stage)
	}
}

func (e *Engine) revert(ctx context.Context, how installer, job *Job) error {
	var err error
	for range revertTries {
		if err = how.revert(ctx, job); err == nil || errors.Is(err, errNoRollback) {
			break
		}
		if errors.Is(err, transaction.ErrDetached) {
			return err
		}
		job.Log.Warn("rollback failed, trying again", telemetry.KeyError, err)
		time.Sleep(e.Host.pause())
	}
	if err != nil {
		job.Stuck = clip(e.explain(job, err).Error())
		if job.Kept && job.Old != nil {
			e.staysAt(job, *job.Old)
		}
	} else if job.Old != nil {
		job.Log.Info("previous version restored", "version", job.Old.Version)
	}
	if err == nil {
		e.restartAfterRevert(ctx, job)
	}
	if r, ok := how.(revertRestarter); ok && r.revertNeedsRestart(ctx, job) {
		job.Restart = RestartSystem
		job.BootID, _ = e.Host.BootID() // reboot reports the error
	} else if err != nil {
		return e.to(job, StageFailing)
	}
	switch job.Restart {
	case RestartSystem, RestartModule:
		return e.to(job, StageRevertRebooting)
	case RestartAgent:
		if err := e.to(job, StageFailing); err != nil {
			return err
		}
		return ErrRestart
	default:
		return e.to(job, StageFailing)
	}
}

// addStuck adds a reason why the rollback has failed.
func (j *Job) addStuck(why string) {
	if j.Stuck != "" {
		why = j.Stuck + "; " + why
	}
	j.Stuck = clip(why)
}

// staysAt makes the version before a failed rollback by command the current one again, although
// the machine may have neither version whole. Otherwise the next try would return to an even
// older version.
func (e *Engine) staysAt(job *Job, old versions.Record) {
	if !job.rolledBackInPart() { // or a follow-up would install the set again
		old.Unproven = true
	}
	if err := errors.Join(e.Store.SaveRecord(old), e.Store.SwitchTo(old.Name, old.FolderName())); err != nil {
		job.Log.Warn("version before the rollback not recorded as current", telemetry.KeyError, err)
	}
}

// reboot restarts the machine, or has the module restart what it owns, for an install or
// for its rollback. A module that reboots the whole machine is not called again.
func (e *Engine) reboot(ctx context.Context, how installer, job *Job) error {
	next, returning := StageVerifying, job.Stage == StageRevertRebooting
	if returning {
		next = StageRevertVerifying
	}
	if job.Restart == RestartModule {
		if job.resumed && (returning || !job.Awaits) {
			return e.rebooted(job, next)
		}
		r := how.(rebooter) //nolint:forcetypeassert // only a rebooter asks for this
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
		// A module that reboots the machine may wait for that, and must not delay the
		// agent's own end.
		err := call(ctx, job)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil && !returning {
			return e.back(job, err)
		}
		return e.rebooted(job, next)
	}
	boot, err := e.Host.BootID()
	if err != nil && returning { // a rollback cannot be rolled back
		job.addStuck(err.Error())
		return e.to(job, StageFailing)
	}
	if err != nil {
		return e.back(job, err)
	}
	if job.resumed && job.BootID != "" && boot != job.BootID {
		return e.rebooted(job, next)
	}
	if job.how().Kind().IsSetup() && job.how().Reboot != api.RebootAlways && job.Tries == 0 && e.Host.closesPrograms() {
		return e.leavePending(job, next)
	}
	if job.Tries >= maxTries {
		return e.stayedUp(how, job, next, job.notRebooted())
	}
	if c, ok := how.(returnChecker); ok && returning {
		if err := c.checkReturn(context.WithoutCancel(ctx), job); err != nil {
			job.addStuck(err.Error())
			return e.to(job, StageFailing)
		}
	}
	if job.BootID != boot && !returning { // so that a restart by somebody else counts, if this one has to wait
		if err := prepareRestart(ctx, how, job); err != nil {
			return e.back(job, err)
		}
		job.BootID = boot
		if err := e.save(job); err != nil {
			return err
		}
	}
	if err := job.beforeRestart(ctx); err != nil {
		if why, ok := errors.AsType[StayUpError](err); ok {
			job.Late = job.resumed
			return e.stayedUp(how, job, next, why)
		}
		return err
	}
	if job.resumed && job.Tries == 0 && !returning { // the machine may have changed during the wait
		if err := prepareRestart(ctx, how, job); err != nil {
			return e.back(job, err)
		}
	}
	job.BootID, job.Tries = boot, job.Tries+1
	if err := e.save(job); err != nil {
		return err
	}
	job.Log.Info("machine reboots for the install", "try", job.Tries)
	err = e.Host.Reboot(context.WithoutCancel(ctx))
	if err != nil {
		job.Log.Warn("reboot failed", telemetry.KeyError, err)
	}
	job.resumed, job.refusal = true, err
	wait := e.Host.GoesDownWithin()
	_, usable := how.(postponer)
	exit, ended := errors.AsType[*exec.ExitError](err)
	if usable && !returning && (errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)) {
		return e.back(job, fmt.Errorf("the reboot command cannot be run: %w", err))
	}
	refused := usable && ended && exit.Exited() // a signal is the shutdown at work
	if refused {
		wait = min(wait, refusalWait)
	}
	if !backoff.Sleep(ctx, wait) {
		return context.Cause(ctx)
	}
	if refused {
		return e.stayedUp(how, job, next, err)
	}
	return nil // tried again, or given up
}

// returnChecker is an installer that can tell whether the machine would come back from the restart of a rollback.
type returnChecker interface {
	checkReturn(ctx context.Context, job *Job) error
}

func prepareRestart(ctx context.Context, how installer, job *Job) error {
	if p, ok := how.(restartPreparer); ok {
		return p.prepareRestart(context.WithoutCancel(ctx), job)
	}
	return nil
}

// leavePending continues without the restart that a Windows installer has asked for, and reports it as pending.
func (e *Engine) leavePending(job *Job, next Stage) error {
	fmt.Fprintln(&job.out.all, "the machine should reboot, and has not because a user is logged on")
	if err := noteRestart("the installer of " + job.New.Name + " needs it, and a user was logged on"); err != nil {
		job.Log.Warn("pending reboot not recorded", telemetry.KeyError, err)
	}
	job.Restart, job.BootID = RestartNone, ""
	return e.to(job, next)
}

// notRebooted returns the error of a job whose reboot commands have had no effect.
func (j *Job) notRebooted() error {
	if j.refusal != nil {
		return fmt.Errorf("the machine did not reboot in %d tries: %w", j.Tries, j.refusal)
	}
	return fmt.Errorf("the machine did not reboot in %d tries", j.Tries)
}

func (j *Job) beforeRestart(ctx context.Context) error {
	if j.BeforeRestart != nil {
		undo := j.Stage == StageRevertRebooting
		if err := j.BeforeRestart(ctx, undo); err != nil && !undo {
			return err
		}
	}
	return context.Cause(ctx)
}

// rebooted enters the next stage after a restart. The count of tries stays, to end loops.
func (e *Engine) rebooted(job *Job, next Stage) error {
	tries := max(job.Tries, 1)
	if next == StageRevertVerifying && job.Restart == RestartModule {
		tries = job.Tries + 1
	}
	job.Stage, job.resumed, job.Tries, job.BootID = next, false, tries, ""
	return e.save(job)
}

// stayedUp continues after the machine has not restarted. err says why.
func (e *Engine) stayedUp(how installer, job *Job, next Stage, err error) error {
	if p, ok := how.(postponer); ok {
		p.postpone(job, err)
		job.Restart, job.BootID = RestartNone, ""
		return e.to(job, next)
	}
	if next == StageVerifying {
		return e.back(job, err)
	}
	job.Stuck = clip(err.Error())
	return e.to(job, StageFailing)
}
