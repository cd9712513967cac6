package install

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/packages/transaction"
	"redflag/agent/process"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/durable"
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
	if err != nil || !slices.ContainsFunc(down, before.Ran) {
		return result
	}
	if p.runsNewKernel(job) { // the trial has failed, which undoes the set in any case
		job.Repairs = true
		return result
	}
	switch err := p.checkRestorable(ctx, job); {
	case errors.Is(err, transaction.ErrDetached):
		return err
	case err != nil:
		return fmt.Errorf("%w; %s", result, err.Error())
	}
	job.Repairs = true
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

// Revive ends a repair whose rollback has run. It starts what the set has broken, and says whether all of it runs again. It
// does not start a service that is not enabled, because a cluster manager may own that.
func (e *Engine) Revive(ctx context.Context, job *Job) string {
	p := e.patches()
	broken, err := p.brokenWorkloads(ctx, job)
	for _, h := range broken {
		if err := p.start(ctx, h); err != nil {
			job.Log.Warn("not started after the rollback", "name", h.workload(), telemetry.KeyError, err)
		}
	}
	// Two looks must agree, because one may find a service right before it crashes again.
	for deadline, fine := time.Now().Add(job.checkWithin()), false; err == nil; fine = len(broken) == 0 {
		if !backoff.Sleep(ctx, servicesPause) {
			return "whether that has helped is not known, because the agent was stopped"
		}
		broken, err = p.brokenWorkloads(ctx, job)
		switch {
		case err != nil:
		case len(broken) == 0 && fine:
			return "that has helped: what had died runs again"
		case len(broken) > 0 && (time.Now().After(deadline) || slices.ContainsFunc(broken, harm.isDead)):
			return "that has not helped: " + symptomsOf(broken)
		}
	}
	return "whether that has helped is not known: " + err.Error()
}

// brokenWorkloads returns the services and containers that the job's set has broken, and that are still broken. The
// services come first, because one of them may be the container engine.
func (p *patchInstaller) brokenWorkloads(ctx context.Context, job *Job) ([]harm, error) {
	set, _ := job.setAndBefore()
	all, err := p.reviewHarm(ctx, job)
	all = slices.DeleteFunc(all, func(h harm) bool { return h.Set != set.Version || h.workload() == "" })
	slices.SortStableFunc(all, func(a, b harm) int { return strings.Compare(a.Container, b.Container) })
	return all, err
}

func symptomsOf(all []harm) string {
	var symptoms []string
	for _, h := range all {
		symptoms = append(symptoms, h.symptom)
	}
	return strings.Join(symptoms, ", ")
}

// start restarts a container or an enabled service. That also resets its count of restarts.
func (p *patchInstaller) start(ctx context.Context, h harm) error {
	var commands [][]string
	switch {
	case h.Container != "":
		commands = [][]string{{p.host.Machine.EngineProgram(h.Engine), "restart", "--", h.Container}}
	case h.Enabled: // systemd refuses to start a service that has just failed too often
		commands = [][]string{{"systemctl", "reset-failed", "--", h.Service}, {"systemctl", "restart", "--", h.Service}}
	}
	var err error
	for _, argv := range commands {
		_, err = process.Ask(ctx, process.Question{Argv: argv, Timeout: startTime})
	}
	return err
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
