package install

import (
	"cmp"
	"context"

	"redflag/api"
	"redflag/internal/base/telemetry"
)

func (j *Job) needsContact() bool { return j.Confirm != nil && j.Spec().ContactWithin > 0 }

// checkHealthAndContact runs the health checks, and then waits until a node is reachable. If the agent restarts
// during that wait, the checks are not repeated, because they may need the network.
func (e *Engine) checkHealthAndContact(ctx context.Context, how Installer, job *Job) error {
	if job.Healthy {
		return e.checkContact(ctx, job)
	}
	err := e.runHealthChecks(ctx, how, job)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		job.Log.Warn("health gate failed", telemetry.KeyError, err)
		return e.startRollback(job, err)
	}
	if checks := len(job.Spec().Checks); checks > 0 {
		job.Log.Info("health gate passed", "checks", checks)
	}
	k, ok := how.(KernelChanger)
	onTrial := ok && k.RunsTrialKernel(job) // the machine has rebooted although its reboot command seemed to fail
	unchangedSinceContact := job.Confirmed && job.Restart == RestartNone && !onTrial
	if !job.needsContact() || unchangedSinceContact {
		return e.enterStage(job, StageCommitting)
	}
	job.Healthy = true
	return e.save(job)
}

func (e *Engine) checkContact(ctx context.Context, job *Job) error {
	err := job.Confirm(ctx, true)
	if err != nil && api.ClassOf(err) != api.ErrorHealth {
		return err
	}
	return e.nextOrRollBack(job, StageCommitting, err)
}

// checkContactAfterFailure checks that a node is still reachable before a PartialReverter rolls back only a part of a failed
// install. If the machine has lost its network, this function changes the failure's class so that everything is rolled back.
func (e *Engine) checkContactAfterFailure(ctx context.Context, how Installer, job *Job) error {
	if r, ok := how.(PartialReverter); !ok || !job.needsContact() || !r.MayWidenRevert(job) {
		return nil
	}
	err := job.Confirm(ctx, false)
	if err == nil || api.ClassOf(err) != api.ErrorHealth {
		return err
	}
	job.Cause = &api.Failure{Class: api.ErrorHealth, Message: ClipCause(err.Error() + "; " + job.Cause.Message)}
	return e.save(job)
}

// checkContactBeforeWait checks that a node is still reachable when the reboot of a Postponer has to wait. The check cannot wait
// for the reboot, which may be weeks away. If the install has cut the machine off, the function starts the rollback.
// Otherwise it returns result, which is the error of the reboot stage.
func (e *Engine) checkContactBeforeWait(ctx context.Context, how Installer, job *Job, result error) error {
	waits := result != nil && ctx.Err() == nil && job.Stage == StageRebooting
	_, inUse := how.(Postponer)
	mustCheck := inUse && !job.Confirmed && job.needsContact()
	if !waits || !mustCheck {
		return result
	}
	err := job.Confirm(ctx, false)
	if api.ClassOf(err) == api.ErrorHealth {
		job.Restart = RestartNone
		return e.startRollback(job, err)
	}
	job.Confirmed = err == nil
	return cmp.Or(e.save(job), result)
}
