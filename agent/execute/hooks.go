package execute

import (
	"cmp"
	"context"
	"errors"
	"time"

	"redflag/agent/holds"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/telemetry"
)

// longestHookPause is the longest time between two calls of hooks that put a change off.
const longestHookPause = 5 * time.Minute

// beforeHooks calls the owner's hooks before a change. An install and a restart that follows at once are one change.
// A hook that fails stops a command that has changed nothing, and makes the restart of any other wait.
func (e *Executor) beforeHooks(ctx context.Context, t *task) error {
	hold, err := e.askHooks(ctx, t)
	if hold == nil {
		return err
	}
	t.rest = &wait{Wait: e.heldBy(t, hold), until: time.Now().Add(t.hookPause.Next())}
	return e.changeLater(t)
}

// askHooks does the work of beforeHooks, and returns the hold if the change is put off.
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

// withoutChange ends a command that finds nothing to change. If the hooks have failed after the last change, the
// machine may still be out of service, so they run again, and their result is the command's.
func (e *Executor) withoutChange(ctx context.Context, t *task) error {
	if hooks, err := e.holds.Hooks(); (len(hooks) == 0 && err == nil) || !e.holds.AfterFailed() {
		return nil
	}
	return e.beforeChange(ctx, t, api.PhaseInstalling)
}

// afterChange calls the hooks after a change that has ended with err. It returns the command's result: a
// machine that a hook could not put back into service has not succeeded.
func (e *Executor) afterChange(t *task, err error) error {
	failed := e.afterHooks(t, string(cmp.Or(stateOf(t, err), api.StateCancelled)))
	if failed == nil && t.HookFailure != "" {
		failed = errors.New(t.HookFailure)
	}
	if err == nil && t.cmd.Kind == api.KindRollback && t.cmd.Undoes == "" {
		e.noteRollback(t, failed != nil)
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

// afterPutOff calls the hooks after a change that has to wait. If one fails, so does the command: at once, or
// when the install that it has begun is complete.
func (e *Executor) afterPutOff(t *task) error {
	failed := e.afterHooks(t, holds.ResultLater)
	switch {
	case failed == nil:
	case t.Contact.MetOutage(): // the hook may need the link, so it is called again
		t.Hooked = true
	case t.Irreversible():
		t.HookFailure = install.Clip(failed.Error(), maxWaiting)
	default:
		return api.Failf(api.ErrorHook, "the change was put off, and %w", failed)
	}
	return nil
}

func (e *Executor) afterHooks(t *task, result string) error {
	if !t.Hooked {
		return nil
	}
	err := e.holds.After(context.WithoutCancel(t.agent), &t.cmd, result)
	t.Hooked, t.prepared = false, false
	if err != nil {
		t.log.Warn("hook failed", telemetry.KeyError, err)
	}
	return err
}

// noteRollback records whether a rollback that names no version has failed in its hooks. Its retry must then only
// run those, and not go back one more version.
func (e *Executor) noteRollback(t *task, failed bool) {
	cur, err := e.versions.Current(t.cmd.Artifact)
	if err == nil && cur != nil && cur.AwaitsHooks != failed {
		cur.AwaitsHooks = failed
		err = e.versions.SaveRecord(*cur)
	}
	if err != nil {
		t.log.Warn("result of the rollback's hooks not recorded", telemetry.KeyError, err)
	}
}
