package install

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"redflag/agent/process"
	"redflag/agent/system"
	"redflag/api"
)

// A program that is installed is not yet running. This file restarts the services of api.Install.Restart, and notices
// a check that has seen no restart. The agent's sandbox allows that, as it allows a signed check to run systemctl.

// units returns the services that a job restarts. A rollback by command also restarts those of the version that it undoes.
func (j *Job) units() (all []string) {
	names := j.how().Restart
	if (j.Kept || j.Earlier) && j.Old != nil && j.Old.Install != nil {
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

// canRestartUnits refuses a job whose services this agent cannot restart, before it changes anything.
func (e *Engine) canRestartUnits(job *Job) error {
	switch units := strings.Join(job.units(), ", "); {
	case units == "":
		return nil
	case !e.Host.Machine.HasSystemd():
		return api.Failf(api.ErrorUnsupported, "cannot restart %s, because the machine does not run systemd; publish a bundle of scripts that restarts it", units)
	case e.Host.Machine.Untouched:
		return api.Failf(api.ErrorUnsupported, "an agent of the demo does not restart the services of its machine")
	}
	return nil
}

// restartUnits restarts the services of a job in their order, also those after one that fails.
func (e *Engine) restartUnits(ctx context.Context, job *Job) error {
	var errs []error
	for _, unit := range job.units() {
		err := restartUnit(ctx, unit, job.timeout())
		if err == nil {
			fmt.Fprintf(&job.out.all, "restarted %s\n", unit)
		} else if !e.isGoneWithRollback(ctx, job, unit) {
			errs = append(errs, fmt.Errorf("restart %s: %w", unit, err))
		}
	}
	return errors.Join(errs...)
}

// isGoneWithRollback reports whether a rollback by command finds no such unit, as when the undone package has brought it.
func (e *Engine) isGoneWithRollback(ctx context.Context, job *Job, unit string) bool {
	now, _ := e.Host.Machine.Services(ctx, unit) // after an error it counts as there
	return (job.Kept || job.Earlier) && now[unit].Removed
}

// restartUnit restarts or starts a service. systemd would refuse one that has just failed too often.
func restartUnit(ctx context.Context, unit string, within time.Duration) error {
	_, _ = process.Ask(ctx, process.Question{Argv: []string{"systemctl", "reset-failed", "--", unit}, Timeout: within}) // it fails for a unit that is not loaded
	_, err := process.Ask(ctx, process.Question{Argv: []string{"systemctl", "restart", "--", unit}, Timeout: within})
	return err
}

// unitsKeepRunning returns an error unless the restarted services of a job still run after a moment. For most
// services, systemd reports success as soon as there is a process.
func (e *Engine) unitsKeepRunning(ctx context.Context, job *Job) error {
	units := job.units()
	if len(units) == 0 {
		return nil
	}
	time.Sleep(servicesPause)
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

// hasEnded reports whether a service has stopped since its restart. A unit that does not exist has failed that restart.
func hasEnded(s system.Service) bool {
	return s.Failed || s.Restarts > 0 || !s.Running && !s.Task && !s.Removed
}

// restartAfterRevert brings the services back to the restored version, and reports those that stay down. After a failed
// first install they may have nothing to run.
func (e *Engine) restartAfterRevert(ctx context.Context, job *Job) {
	if err := e.restartUnits(ctx, job); err != nil {
		fmt.Fprintf(&job.out.all, "after the rollback: %v\n", err)
	}
	if job.Old == nil {
		return
	}
	if err := e.unitsKeepRunning(ctx, job); err != nil {
		job.addStuck("its files are back, but " + err.Error())
	}
}

// noteInvocations records the present run of each unit that a health check asks for. A patch set has its own
// record of old code.
func (e *Engine) noteInvocations(ctx context.Context, job *Job) {
	if job.how().Kind() == api.InstallPatches {
		return
	}
	job.Invocations = map[string]string{}
	for _, c := range job.how().Checks {
		if c.Kind == api.CheckUnit {
			job.Invocations[c.Target] = e.Host.Machine.Invocation(ctx, c.Target)
		}
	}
}

// nameOldProcesses says which checks have passed for a process from before the install.
func (e *Engine) nameOldProcesses(ctx context.Context, job *Job) {
	for _, unit := range slices.Sorted(maps.Keys(job.Invocations)) {
		before := job.Invocations[unit]
		if before == "" || e.Host.Machine.Invocation(ctx, unit) != before {
			continue
		}
		job.Log.Warn("health check has seen only the old process", "unit", unit)
		fmt.Fprintf(&job.out.all, "the check unit:%s has seen only the process from before the install; to test the new version, use redflag publish --restart %[1]s\n", unit)
	}
}
