package install

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/host/system"
	"redflag/api"
)

// Installing a program does not restart it. This file restarts the services that api.Install.Restart lists, and
// warns if a health check has tested only the old process.

// ServicesPause is the time between two checks of a service. A service must pass two in a row, which exposes one that crashes
// soon after each start.
const ServicesPause = 2 * time.Second

// unitsToRestart returns the systemd services that a job restarts. An operator's rollback also restarts those of the
// version that it undoes.
func (j *Job) unitsToRestart() (all []string) {
	names := j.Spec().Restart
	isRollback := j.IsRollback || j.Earlier
	if isRollback && j.Old != nil && j.Old.Install != nil {
		names = slices.Concat(names, j.Old.Install.Restart)
	}
	for _, name := range names {
		name = strings.TrimSuffix(name, ".service") + ".service"
		if !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}

// checkCanRestartUnits returns an error if the job lists services to restart, and this agent cannot restart
// services.
func (e *Engine) checkCanRestartUnits(job *Job) error {
	switch units := strings.Join(job.unitsToRestart(), ", "); {
	case units == "":
		return nil
	case !e.Host.Machine.HasSystemd():
		return api.Failf(api.ErrorUnsupported, "cannot restart %s, because the machine does not run systemd; publish a bundle of scripts that restarts it", units)
	case e.Host.Machine.Untouched:
		return api.Failf(api.ErrorUnsupported, "an agent of the demo does not restart the services of its machine")
	}
	return nil
}

// restartUnits restarts the job's services in order. It continues after a failure, and returns all errors.
func (e *Engine) restartUnits(ctx context.Context, job *Job) error {
	var errs []error
	for _, unit := range job.unitsToRestart() {
		err := RestartUnit(ctx, unit, job.StepTimeout())
		if err == nil {
			fmt.Fprintf(&job.Out.All, "restarted %s\n", unit)
		} else if !e.isGoneWithRollback(ctx, job, unit) {
			errs = append(errs, fmt.Errorf("restart %s: %w", unit, err))
		}
	}
	return errors.Join(errs...)
}

// isGoneWithRollback reports whether the job is an operator's rollback that has removed the unit, for example
// together with its package.
func (e *Engine) isGoneWithRollback(ctx context.Context, job *Job, unit string) bool {
	now, _ := e.Host.Machine.Services(ctx, unit) // after an error, the unit counts as existing
	return (job.IsRollback || job.Earlier) && now[unit].Removed
}

// RestartUnit restarts or starts a systemd service. It first resets the unit's failed state, because systemd refuses to start a
// unit that has failed too often.
func RestartUnit(ctx context.Context, unit string, within time.Duration) error {
	_, _ = process.Ask(ctx, process.Question{Argv: []string{"systemctl", "reset-failed", "--", unit}, Timeout: within}) // the error is ignored, because this fails for a unit that is not loaded
	_, err := process.Ask(ctx, process.Question{Argv: []string{"systemctl", "restart", "--", unit}, Timeout: within})
	return err
}

// checkUnitsKeepRunning waits a moment, and returns an error if one of the restarted services has stopped again. For
// most services, systemd reports success as soon as the process has started.
func (e *Engine) checkUnitsKeepRunning(ctx context.Context, job *Job) error {
	units := job.unitsToRestart()
	if len(units) == 0 {
		return nil
	}
	time.Sleep(ServicesPause)
	now, err := e.Host.Machine.Services(ctx, units...)
	if err != nil {
		return err
	}
	ended := slices.DeleteFunc(units, func(unit string) bool { return !hasEnded(now[unit]) })
	if len(ended) > 0 {
		return api.Failf(api.ErrorHealth, "%s did not keep running after the restart", strings.Join(ended, ", "))
	}
	return nil
}

// hasEnded reports whether a service has failed, crashed or stopped since it was restarted. The result is false for a unit that
// does not exist, because the restart has already reported that error.
func hasEnded(s system.Service) bool {
	return s.Failed || s.Restarts > 0 || (!s.Running && !s.Task && !s.Removed)
}

// restartAfterRevert restarts the job's services so that they run the restored version. If a service stays down, the rollback is
// recorded as failed. The services are not checked after a failed first install, because there is no old version to run.
func (e *Engine) restartAfterRevert(ctx context.Context, job *Job) {
	if err := e.restartUnits(ctx, job); err != nil {
		fmt.Fprintf(&job.Out.All, "after the rollback: %v\n", err)
	}
	if job.Old == nil {
		return
	}
	if err := e.checkUnitsKeepRunning(ctx, job); err != nil {
		job.addRollbackFailure("its files are back, but " + err.Error())
	}
}

// recordInvocations stores systemd's invocation ID of each service that a health check tests, to tell later whether
// the service was restarted. A ServiceWatcher detects outdated processes itself.
func (e *Engine) recordInvocations(ctx context.Context, how Installer, job *Job) {
	if _, ok := how.(ServiceWatcher); ok {
		return
	}
	job.Invocations = map[string]string{}
	for _, c := range job.Spec().Checks {
		if c.Kind == api.CheckUnit {
			job.Invocations[c.Target] = e.Host.Machine.Invocation(ctx, c.Target)
		}
	}
}

// warnOfOldProcesses warns about each service that has a health check but was not restarted since before the install. The health
// check of such a service has only tested the old version.
func (e *Engine) warnOfOldProcesses(ctx context.Context, job *Job) {
	for _, unit := range slices.Sorted(maps.Keys(job.Invocations)) {
		before := job.Invocations[unit]
		if before == "" || e.Host.Machine.Invocation(ctx, unit) != before {
			continue
		}
		job.Log.Warn("health check has seen only the old process", "unit", unit)
		fmt.Fprintf(&job.Out.All, "the check unit:%s has seen only the process from before the install; to test the new version, use redflag publish --restart %[1]s\n", unit)
	}
}
