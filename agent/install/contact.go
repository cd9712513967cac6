package install

import (
	"cmp"
	"context"

	"redflag/api"
	"redflag/internal/telemetry"
)

func (j *Job) needsContact() bool { return j.Confirm != nil && j.how().ContactWithin > 0 }

// checkAndConfirm runs the health checks, and then waits for contact with a node. A restart during that wait does not
// repeat the checks, which may need the link.
func (e *Engine) checkAndConfirm(ctx context.Context, job *Job) error {
	if job.Healthy {
		return e.confirm(ctx, job)
	}
	err := e.check(ctx, job)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		job.Log.Warn("health gate failed", telemetry.KeyError, err)
		return e.back(job, err)
	}
	if checks := len(job.how().Checks); checks > 0 {
		job.Log.Info("health gate passed", "checks", checks)
	}
	e.nameOldProcesses(ctx, job)
	onTrial := job.Trial.New != job.Trial.Previous && job.Trial.New == e.Host.Machine.RunningKernel() // after a restart that seemed refused
	unchangedSinceContact := job.Confirmed && job.Restart == RestartNone && !onTrial
	if !job.needsContact() || unchangedSinceContact {
		return e.to(job, StageCommitting)
	}
	job.Healthy = true
	return e.save(job)
}

func (e *Engine) confirm(ctx context.Context, job *Job) error {
	err := job.Confirm(ctx, true)
	if err != nil && api.ClassOf(err) != api.ErrorHealth {
		return err
	}
	return e.try(job, StageCommitting, err)
}

// confirmRest is for a failed patch set, of which most packages would stay. If the network is lost as well, it makes
// that the cause, which undoes them all.
func (e *Engine) confirmRest(ctx context.Context, job *Job) error {
	partial := job.how().Kind() == api.InstallPatches && job.Cause != nil && !job.undoesAll()
	repairing := len(job.Broken) > 0
	if !job.needsContact() || !partial || repairing {
		return nil
	}
	err := job.Confirm(ctx, false)
	if err == nil || api.ClassOf(err) != api.ErrorHealth {
		return err
	}
	job.Cause = &api.Failure{Class: api.ErrorHealth, Message: clip(err.Error() + "; " + job.Cause.Message)}
	return e.save(job)
}

// confirmBeforeWait returns the result of the stage of a restart. If that has to wait, perhaps for weeks, the packages
// of a patch set must not have cut the machine off already.
func (e *Engine) confirmBeforeWait(ctx context.Context, job *Job, result error) error {
	waits := result != nil && ctx.Err() == nil && job.Stage == StageRebooting
	if !waits || job.Confirmed || !job.needsContact() || job.how().Kind() != api.InstallPatches {
		return result
	}
	err := job.Confirm(ctx, false)
	if api.ClassOf(err) == api.ErrorHealth {
		job.Restart = RestartNone
		return e.back(job, err)
	}
	job.Confirmed = err == nil
	return cmp.Or(e.save(job), result)
}
