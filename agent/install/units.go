package install

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/host/system"
	"redflag/agent/install/checks"
	"redflag/api"
)

// Installing a program does not restart it. This file restarts a job's services after each switch of the version.

// ServicesPause is the time between two checks of a service. A service must pass two in a row, which exposes one that crashes
// soon after each start.
const ServicesPause = 2 * time.Second

// unitOf returns systemd's name for a service.
func unitOf(service string) string { return strings.TrimSuffix(service, ".service") + ".service" }

// unitsToRestart returns the services that a job restarts, by systemd's names. An operator's rollback also restarts those of
// the version that it undoes. A job that reboots restarts none.
func (j *Job) unitsToRestart() (all []string) {
	if j.Restart != RestartNone {
		return nil
	}
	names := slices.Concat(j.Spec().Services(), j.Outdated)
	isRollback := j.IsRollback || j.Earlier
	if isRollback && j.Old != nil {
		names = slices.Concat(names, j.Old.Install.Services())
	}
	for _, name := range names {
		if !slices.Contains(all, unitOf(name)) {
			all = append(all, unitOf(name))
		}
	}
	return all
}

// mustRun reports whether one of unitsToRestart has to run after the restart. After a rollback that is not so if the
// service may belong only to the version that is undone.
func (j *Job) mustRun(unit string) bool {
	has := func(names []string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return unitOf(name) == unit })
	}
	if j.Stage == StageReverting {
		return !slices.Contains(j.Stopped, unit) || (j.Old != nil && has(j.Old.Install.Services()))
	}
	return has(j.Spec().Services()) || has(j.Outdated)
}

// isRunning reports whether the service with systemd's name unit passes a unit check.
func (e *Engine) isRunning(ctx context.Context, unit string) bool {
	if !e.Host.Machine.HasSystemd() {
		unit = strings.TrimSuffix(unit, ".service")
	}
	return checks.Run(ctx, []api.HealthCheck{{Kind: api.CheckUnit, Target: unit}}, io.Discard) == nil
}

// checkCanRestartUnits returns an error if the job has services to restart, and this agent cannot restart
// services. Without systemd it restarts only checked services, because only the check shows whether they run.
func (e *Engine) checkCanRestartUnits(job *Job) error {
	machine := e.Host.Machine
	switch units := strings.Join(job.unitsToRestart(), ", "); {
	case units == "":
		return nil
	case !machine.HasSystemd() && (len(job.Spec().Restart) > 0 || !hasOtherServiceManager(machine.System)):
		return api.Failf(api.ErrorUnsupported, "cannot restart %s, because the machine does not run systemd; publish a bundle of scripts that restarts it", units)
	case machine.Untouched:
		return api.Failf(api.ErrorUnsupported, "an agent of the demo does not restart the services of its machine")
	}
	return nil
}

// recordUnits stores what tells later whether the install has restarted a checked service, or has changed a unit's files.
func (e *Engine) recordUnits(ctx context.Context, job *Job) {
	job.Invocations, job.Definitions = map[string]string{}, map[string]string{}
	checked := api.CheckedServices(job.Spec().Checks)
	for _, name := range checked {
		job.Invocations[name] = e.Host.Machine.Invocation(ctx, name)
	}
	for _, name := range slices.Concat(checked, job.unitsToRestart()) {
		job.Definitions[unitOf(name)] = e.Host.Machine.Definition(ctx, unitOf(name))
	}
	job.Stopped = slices.DeleteFunc(job.unitsToRestart(), func(unit string) bool { return e.isRunning(ctx, unit) })
}

// restartAfterApply restarts the job's services so that they run the new version. If one does not start, a ServiceWatcher
// decides in Verify what follows from that.
func (e *Engine) restartAfterApply(ctx context.Context, how Installer, job *Job) error {
	err := e.reloadIfDue(ctx, job)
	if err == nil {
		err = e.restartUnits(ctx, job)
	}
	if err != nil && os.Geteuid() > 0 {
		err = fmt.Errorf("%w; the agent does not run as root: let its user manage the service, or replace a unit: check with command:systemctl is-active NAME, which restarts nothing", err)
	}
	if _, watches := how.(ServiceWatcher); watches && err != nil {
		fmt.Fprintln(&job.Out.All, err)
		return nil
	}
	return err
}

// reloadIfDue has systemd read its unit files again if those of the job's services have changed. systemd does not notice a
// file that is no newer than the one before, as in an earlier package, so the contents are compared too. The rollback of a
// failed install always reloads, because the install may have done so at any point.
func (e *Engine) reloadIfDue(ctx context.Context, job *Job) error {
	machine := e.Host.Machine
	isDue := func(unit string) bool {
		return machine.HasSystemd() && (job.Stage == StageReverting || machine.NeedsReload(ctx, unit) || machine.Definition(ctx, unit) != job.Definitions[unit])
	}
	if !slices.ContainsFunc(job.unitsToRestart(), isDue) {
		return nil
	}
	return ReloadUnits(ctx, job.StepTimeout())
}

// ReloadUnits has systemd read its unit files again.
func ReloadUnits(ctx context.Context, within time.Duration) error {
	if _, err := process.Ask(ctx, process.Question{Argv: []string{"systemctl", "daemon-reload"}, Timeout: within}); err != nil {
		return fmt.Errorf("reload the units: %w", err)
	}
	return nil
}

// restartUnits restarts the job's services in order. It continues after a failure, and returns the errors of all that
// must run. After a failed install, it does not start a service that only the new version wants.
func (e *Engine) restartUnits(ctx context.Context, job *Job) error {
	var errs []error
	units := job.unitsToRestart()
	if len(units) > 0 && len(job.Outdated) > 0 && job.RestartsOutdated != nil {
		job.RestartsOutdated()
	}
	for _, unit := range units {
		needed := job.mustRun(unit)
		if !needed && e.staysDown(ctx, job, unit) {
			continue
		}
		restart := RestartUnit
		if !e.Host.Machine.HasSystemd() {
			restart, unit = restartWithoutSystemd, strings.TrimSuffix(unit, ".service")
		}
		switch err := restart(ctx, unit, job.StepTimeout()); {
		case err == nil:
			fmt.Fprintf(&job.Out.All, "restarted %s\n", unit)
		case needed:
			errs = append(errs, fmt.Errorf("restart %s: %w", unit, err))
		default:
			fmt.Fprintf(&job.Out.All, "not restarted: %s, which only the undone version names: %v\n", unit, err)
		}
	}
	return errors.Join(errs...)
}

// staysDown reports whether a rollback leaves a service alone that only the undone version names. That is so if the service does
// not run after a failed install, or if a script of the earlier version has just stopped it.
func (e *Engine) staysDown(ctx context.Context, job *Job, unit string) bool {
	if job.Stage == StageReverting {
		return !e.isRunning(ctx, unit)
	}
	if job.Spec().Kind() != api.InstallExec || slices.Contains(job.Stopped, unit) || e.isRunning(ctx, unit) {
		return false
	}
	now, _ := e.Host.Machine.Services(ctx, unit) // after an error, the service counts as stopped
	return !now[unit].Failed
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
	units := slices.DeleteFunc(job.unitsToRestart(), func(unit string) bool { return !job.mustRun(unit) })
	if len(units) == 0 || !e.Host.Machine.HasSystemd() {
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

// hasEnded reports whether a service has failed, crashed or stopped since it was restarted. One that systemd starts on demand
// may stop. The result is false for a unit that does not exist, because the restart has already reported that error.
func hasEnded(s system.Service) bool {
	return s.Failed || s.Restarts > 0 || (s.Down() && !s.Task)
}

// restartAfterRevert restarts the job's services so that they run the restored version. If a service stays down, the rollback is
// recorded as failed. The services are not checked after a failed first install, because there is no old version to run.
func (e *Engine) restartAfterRevert(ctx context.Context, job *Job) {
	if len(job.unitsToRestart()) == 0 {
		return
	}
	err := errors.Join(e.reloadIfDue(ctx, job), e.restartUnits(ctx, job))
	if err != nil {
		fmt.Fprintf(&job.Out.All, "after the rollback: %v\n", err)
	}
	if job.Old == nil {
		return
	}
	if e.Host.Machine.HasSystemd() { // the process from before the install may still be running
		err = e.checkUnitsKeepRunning(ctx, job)
	}
	if err != nil {
		job.addRollbackFailure("its files are back, but " + err.Error())
	}
}
