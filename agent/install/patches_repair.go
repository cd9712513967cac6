package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/packages/transaction"
	"redflag/agent/process"
	"redflag/agent/workloads"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/durable"
	"redflag/internal/failures"
	"redflag/internal/telemetry"
)

// With api.Install.CheckServices, a machine repairs itself after a service or container has died: it undoes the patch set
// if it can undo all of it, starts what has died, and looks whether that has helped.

const (
	// dirTryBack is the directory in which the rollback of a repair is planned beforehand.
	dirTryBack = "try-back"
	// startTime is how long the start of a service or a container may take.
	startTime = 2 * time.Minute
)

// repairIfDied turns the result of verifyServices into the failure of a health check, which undoes the set, if the set
// asks for that and the machine can.
func (p *patchInstaller) repairIfDied(ctx context.Context, job *Job, result error) error {
	down, ok := errors.AsType[servicesError](result)
	if !ok || !job.how().CheckServices || job.Upgrade || job.Empty || job.Kept {
		return result
	}
	before, err := p.recorded(&job.New)
	if err != nil {
		return errors.Join(result, err)
	}
	now, err := before.Look(ctx, p.host.Machine)
	victims := before.Victims(down, now, true)
	if err != nil || victims == nil {
		return errors.Join(result, err)
	}
	if p.runsNewKernel(job) { // the trial has failed, which undoes the set in any case
		job.Victims = victims
		return result
	}
	switch err := p.checkRestorable(ctx, job); {
	case errors.Is(err, transaction.ErrDetached):
		return err
	case err != nil:
		return fmt.Errorf("%w; %s", result, err.Error())
	}
	job.Victims = victims
	job.KernelWaits = job.WindowOpen != nil && !job.WindowOpen()
	return api.Failf(api.ErrorHealth, "%w", result)
}

// checkRestorable plans the rollback of the job's set, and returns an error if a package would stay. A machine with some old
// and some new versions is in a state that no canary has tried.
func (p *patchInstaller) checkRestorable(ctx context.Context, job *Job) error {
	ctx, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	why, err := p.whyNotRestorable(ctx, job)
	switch {
	case ctx.Err() != nil:
		return transaction.ErrDetached
	case err != nil:
		why = err.Error()
	case why == "":
		return nil
	}
	return api.Failf(api.ErrorNoPrevious, "the machine has not undone the set, because it cannot restore all old versions: %s", why)
}

func (p *patchInstaller) whyNotRestorable(ctx context.Context, job *Job) (string, error) {
	_, before := job.setAndBefore()
	if before == nil {
		return "they were not recorded", nil
	}
	manager, err := p.manager()
	if err != nil {
		return "", err
	}
	work, err := p.patchJob(job, *before, true)
	if err != nil {
		return "", err
	}
	dir := p.store.Path(job.New.Name, dirTryBack)
	defer os.RemoveAll(dir) //nolint:errcheck // the next call removes it
	work.Rehearsal = true
	work.File = filepath.Join(dir, before.FileName)
	work.Dir = filepath.Join(dir, dirPatches)
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o700), durable.WriteJSON(work.File, work.Set)); err != nil {
		return "", err
	}
	if err := p.invert(ctx, job, manager, work); err != nil {
		return "", err
	}
	plan, err := manager.Prepare(ctx, work, &process.Tail{})
	if err != nil {
		return "", err
	}
	return p.whyStaying(work, plan), nil
}

// StartVictims starts what has died, after the rollback of a repair. It does not start a service that is not enabled, because
// a cluster manager may own that.
func (e *Engine) StartVictims(ctx context.Context, victims *workloads.Record, log hclog.Logger) {
	now, _ := victims.Look(ctx, e.Host.Machine) // what cannot be seen is started
	for _, was := range inStartOrder(victims) {
		if w := now.All[was.Name]; w.Running && w.Restarts == 0 {
			continue
		}
		if err := e.start(ctx, was); err != nil {
			log.Warn("not started after the rollback", "name", was.Name, telemetry.KeyError, err)
		}
	}
}

// inStartOrder returns the services first, because one of them may be the container engine.
func inStartOrder(r *workloads.Record) []workloads.Workload {
	return slices.SortedFunc(maps.Values(r.Daemons), func(a, b workloads.Workload) int {
		return cmp.Or(strings.Compare(a.Engine, b.Engine), strings.Compare(a.Name, b.Name))
	})
}

// start restarts a container or an enabled service. That also resets its count of restarts.
func (e *Engine) start(ctx context.Context, w workloads.Workload) error {
	switch {
	case w.Engine != "":
		argv := []string{e.Host.Machine.EngineProgram(w.Engine), "restart", "--", w.Container()}
		_, err := process.Ask(ctx, process.Question{Argv: argv, Timeout: startTime})
		return err
	case w.Enabled:
		return restartUnit(ctx, w.Name, startTime)
	}
	return nil
}

// HasHelped waits until the victims of a set run again, and says whether they do. Each must run at two looks without a restart
// between them, because one look may find it right before it crashes again.
func (e *Engine) HasHelped(ctx context.Context, victims *workloads.Record) string {
	var last workloads.Snapshot
	for deadline := time.Now().Add(gateWithin); ; {
		if !backoff.Sleep(ctx, servicesPause) {
			return "whether that has helped is not known"
		}
		now, err := victims.Look(ctx, e.Host.Machine)
		if err != nil {
			return "whether that has helped is not known: " + err.Error()
		}
		var down []string
		mayRecover := last.All == nil
		for _, was := range inStartOrder(victims) {
			w, earlier := now.All[was.Name], last.All[was.Name]
			if !w.Running || !earlier.Running || w.Restarts != earlier.Restarts {
				down = append(down, was.Name)
				mayRecover = mayRecover || w.Running || w.Starting || w.Retrying
			}
		}
		switch {
		case len(down) == 0:
			return failures.RepairHelped
		case !mayRecover || time.Now().After(deadline):
			return failures.RepairFailed + ": " + strings.Join(down, ", ")
		}
		last = now
	}
}

// KernelLeft reports whether a repair has left the set's kernel running, only because the maintenance window was closed.
func (e *Engine) KernelLeft(ctx context.Context, done Progress) bool {
	job := &Job{Progress: done}
	job.KernelWaits = false
	if !done.KernelWaits || !job.mayRestartBack() {
		return false
	}
	p := e.patches()
	added, removed, err := p.runningKernel(ctx, job)
	return err == nil && (added && !removed || p.runsUndoneBuild(ctx, job))
}
