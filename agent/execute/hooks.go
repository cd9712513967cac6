package execute

import (
	"cmp"
	"context"
	"errors"
	"time"

	"redflag/agent/holds"
	"redflag/api"
	"redflag/internal/telemetry"
)

// longestHookPause is the longest time between two calls of hooks that put a change off.
const longestHookPause = 5 * time.Minute

// beforeHooks calls the owner's hooks before a change. An install and a restart that follows at once are one change.
// A hook that fails stops a command that has changed nothing, and makes the restart of any other wait.
func (e *Executor) beforeHooks(ctx context.Context, t *task) error {
	hooks, err := e.holds.Hooks()
	if t.prepared || ctx.Err() != nil || (len(hooks) == 0 && err == nil) {
		return context.Cause(ctx)
	}
	var hold *holds.Hold
	if err == nil {
		t.Hooked = true
		if err := e.journal.Save(t.Entry); err != nil {
			return err
		}
		hold, err = holds.Before(ctx, hooks, &t.cmd, t.overridesHolds())
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil && !t.Irreversible():
		return api.Failf(api.ErrorRefused, "%w", err)
	case err != nil:
		hold = &holds.Hold{By: "its hooks", Reason: err.Error()}
	case hold == nil:
		t.prepared = true
		return nil
	}
	t.rest = &wait{reason: "held by " + hold.String(), until: time.Now().Add(t.hookPause.Next()), held: true}
	return e.changeLater(t)
}

// withoutChange ends a command that finds nothing to change. If the hooks have failed after the last change, the
// machine may still be out of service, so they run again, and their result is the command's.
func (e *Executor) withoutChange(ctx context.Context, t *task) error {
	if hooks, err := e.holds.Hooks(); (len(hooks) == 0 && err == nil) || !e.holds.AfterFailed() {
		return nil
	}
	return e.beforeChange(ctx, t, api.PhaseInstalling)
}

// afterChange calls the hooks after a change that has ended with err, or was put off. It returns the
// command's result: a machine that a hook could not put back into service has not succeeded.
func (e *Executor) afterChange(t *task, err error) error {
	if !t.Hooked {
		return err
	}
	result := string(cmp.Or(stateOf(t, err), api.StateCancelled))
	if errors.Is(err, errLater) {
		result = "later"
	}
	failed := e.holds.After(context.WithoutCancel(t.agent), &t.cmd, result)
	t.Hooked, t.prepared = false, false
	if failed == nil {
		return err
	}
	t.log.Warn("hook failed", telemetry.KeyError, failed)
	switch {
	case err != nil:
		return err
	case t.cmd.Kind != api.KindRollback || t.cmd.Undoes != "":
		return api.Failf(api.ErrorHook, "%w", failed)
	}
	// A retry of this rollback would go back one more version.
	t.Log = cmp.Or(t.Log, &api.ExecutionLog{})
	t.Log.Stderr += failed.Error() + "\n"
	return nil
}
