package execute

import (
	"cmp"
	"context"
	"errors"
	"time"

	"redflag/agent/host/holds"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/base/telemetry"
)

// longestHookPause is the longest time between two calls of hooks that put a change off.
const longestHookPause = 5 * time.Minute

// runBeforeHooks runs the owner's hooks before a change, and ends the attempt with errPostponed if a hook says "not now". The hooks
// run only once for an install and the reboot right after it. If a hook fails and nothing has changed yet, the command fails. If
// a hook fails after the install, the reboot waits.
func (e *Executor) runBeforeHooks(ctx context.Context, t *task) error {
	hold, err := e.askHooks(ctx, t)
	if hold == nil {
		return err
	}
	t.rest = &wait{Wait: e.holdWaitReason(t, hold), until: time.Now().Add(t.hookPause.Next())}
	return e.postponeChange(t)
}

// askHooks runs the owner's hooks before a change, unless they have already agreed to the change. If a hook postpones the change,
// the returned hold says which hook and why.
func (e *Executor) askHooks(ctx context.Context, t *task) (hold *holds.Hold, err error) {
	hooks, err := e.holds.Hooks()
	if t.prepared || ctx.Err() != nil || (len(hooks) == 0 && err == nil) {
		return nil, context.Cause(ctx)
	}
	if err == nil {
		t.Hooked = true
		if err := e.journal.Save(t.Entry); err != nil {
			return nil, err
		}
		hold, err = holds.Before(ctx, hooks, &t.cmd, e.overridesHolds(t))
	}
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil && !t.Irreversible():
		return nil, api.Failf(api.ErrorRefused, "%w", err)
	case err != nil:
		hold = &holds.Hold{By: "its hooks", Reason: err.Error()}
	}
	t.prepared = hold == nil
	return hold, nil
}

// finishWithoutChange finishes a command that has nothing to change. If the owner's hooks failed after the previous change, the
// machine may still be out of service. In that case the hooks run again, and decide the command's result.
func (e *Executor) finishWithoutChange(ctx context.Context, t *task) error {
	if hooks, err := e.holds.Hooks(); (len(hooks) == 0 && err == nil) || !e.holds.AfterFailed() {
		return nil
	}
	return e.beforeChange(ctx, t, api.PhaseInstalling)
}

// afterChange runs the owner's hooks after a change that has ended with err, and returns the command's result. The command
// fails if a hook cannot put the machine back into service.
func (e *Executor) afterChange(t *task, err error) error {
	failed := e.runAfterHooks(t, string(cmp.Or(stateOf(t, err), api.StateCancelled)))
	if failed == nil && t.HookFailure != "" {
		failed = errors.New(t.HookFailure)
	}
	if err == nil && t.cmd.Kind == api.KindRollback && t.cmd.Undoes == "" {
		e.recordRollbackHooks(t, failed != nil)
	}
	switch {
	case failed == nil:
	case err == nil:
		return api.Failf(api.ErrorHook, "%w", failed)
	default:
		t.Log = cmp.Or(t.Log, &api.ExecutionLog{})
		t.Log.Stderr += failed.Error() + "\n"
	}
	return err
}

// afterPostponedChange runs the owner's hooks that put the machine back into service, after a change was postponed. If a hook
// fails, the command fails too. A command that has already changed the machine completes its install first.
func (e *Executor) afterPostponedChange(t *task) error {
	failed := e.runAfterHooks(t, holds.ResultLater)
	switch {
	case failed == nil:
	case t.Contact.MetOutage(): // the hook may need the lost link, so run the hooks again later
		t.Hooked = true
	case t.Irreversible():
		t.HookFailure = install.Clip(failed.Error(), maxWaiting)
	default:
		return api.Failf(api.ErrorHook, "the change was put off, and %w", failed)
	}
	return nil
}

// runAfterHooks runs the owner's "after" hooks with the result of a change, if the "before" hooks have run.
func (e *Executor) runAfterHooks(t *task, result string) error {
	if !t.Hooked {
		return nil
	}
	err := e.holds.After(context.WithoutCancel(t.agent), &t.cmd, result)
	t.Hooked = false
	t.prepared = false
	if err != nil {
		t.log.Warn("hook failed", telemetry.KeyError, err)
	}
	return err
}

// recordRollbackHooks records whether the hooks have failed after a rollback to the previous version. After such a failure, a
// retry of the rollback must only run the hooks again, and not go back one more version.
func (e *Executor) recordRollbackHooks(t *task, failed bool) {
	cur, err := e.versions.Current(t.cmd.Artifact)
	if err == nil && cur != nil && cur.AwaitsHooks != failed {
		cur.AwaitsHooks = failed
		err = e.versions.SaveRecord(*cur)
	}
	if err != nil {
		t.log.Warn("result of the rollback's hooks not recorded", telemetry.KeyError, err)
	}
}
