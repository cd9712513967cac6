package execute

import (
	"context"
	"path/filepath"
	"time"

	"redflag/agent/host/comeback"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/wire/failures"
	"redflag/internal/wire/waits"
)

// inhibitorWait is how long a reboot waits for inhibitors to end. It is short, because the machine keeps its turn and its
// place in the wave meanwhile.
const inhibitorWait = time.Minute

// comeback returns the check for obstacles to a reboot of this machine.
func (e *Executor) comeback() comeback.Check {
	return comeback.Check{System: e.system.System, DataDir: filepath.Dir(e.versions.Dir), Despite: e.rebootDespite}
}

// decideReboot comes right before every reboot that a command or a repair asks for. It returns nil if the machine will come back
// as it is, and otherwise the result of deferReboot.
func (e *Executor) decideReboot(ctx context.Context, t *task) error {
	if !t.heedsObstacles() {
		return nil
	}
	found := e.comeback().All(ctx)
	if found.MayEndSoon() {
		t.log.Info("reboot waits for inhibitors", "reason", found.String())
		for end := time.Now().Add(inhibitorWait); time.Now().Before(end) && backoff.Sleep(ctx, recheckPause); {
			if len(comeback.Inhibiting(ctx, e.system.System)) == 0 {
				break
			}
		}
		found = e.comeback().All(ctx)
	}
	if ctx.Err() != nil { // a question that was cut short has no answer
		return context.Cause(ctx)
	}
	return e.deferReboot(t, found)
}

// obstaclesToRollback returns the obstacles that the reboot of a task's rollback would meet. Only fatal ones keep a failed
// install from undoing itself.
func (e *Executor) obstaclesToRollback(ctx context.Context, t *task) comeback.Obstacles {
	if t.Install.IsRollback {
		return e.comeback().All(ctx)
	}
	return e.comeback().Fatal()
}

// heedsObstacles reports whether obstacles count for a task's restart. They do not if an operator has forced the reboot, nor if
// an update module restarts something itself, which need not be the machine.
func (t *task) heedsObstacles() bool {
	forced := t.terms.Force && t.cmd.Kind == api.KindReboot
	return !forced && (t.Install == nil || t.Install.Restart != install.RestartModule)
}

// deferReboot returns nil if there are no obstacles to a task's reboot. Otherwise it has the scans report them, and returns an
// install.StayUpError, with which the task goes on without the reboot. A system image or a module's update is not in use
// before its reboot, so its task waits instead, and the result is errPostponed.
func (e *Executor) deferReboot(t *task, found comeback.Obstacles) error {
	if len(found) == 0 || !t.heedsObstacles() {
		return nil
	}
	why := failures.RebootDeferred + found.String()
	if e.recordDeferral(t, found) {
		t.log.Warn("reboot deferred", "reason", found.String())
	}
	if t.Install == nil || t.payload == api.InstallPatches || t.Install.Stage == install.StageRevertRebooting {
		return install.StayUpError(why)
	}
	t.rest = &wait{Wait: waits.Because(waits.Hold, why), until: time.Now().Add(t.hookPause.Next())}
	return e.postponeChange(t)
}
