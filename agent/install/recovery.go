package install

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/host/process"
	"redflag/agent/host/workloads"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/failures"
)

// This file has what a machine needs to repair itself after an install has finished.

// startTime is how long the start of a service or a container may take.
const startTime = 2 * time.Minute

// errFirstVersion is the reason why a first install stays, if it cannot simply be removed.
var errFirstVersion = errors.New("it has no version before this one")

// removable lists the types whose first install can be undone after it has finished. A module has deleted its backup by then.
var removable = []api.InstallType{api.InstallFile, api.InstallArchive, api.InstallDeb, api.InstallExec, api.InstallMSI, api.InstallEXE}

// Removal returns the job that removes what a finished first install has brought, as after a failed health check.
func (p *Progress) Removal(problem string) *Progress {
	return &Progress{
		Stage: StageReverting, New: p.New, Removes: true, Found: p.Found, Stopped: p.Stopped,
		Cause: &api.Failure{Class: api.ErrorHealth, Message: ClipCause(problem)},
	}
}

// IsFirst reports whether the install has found no version on the machine to which it could return.
func (p *Progress) IsFirst() bool { return p.Old == nil && p.New.Previous == "" }

// CheckUndo returns why the machine must not undo a finished install by itself, or nil. The error continues "because".
func (e *Engine) CheckUndo(ctx context.Context, done Progress) error {
	job := &Job{Progress: done}
	job.Removes = done.IsFirst()
	switch {
	case done.MustStay():
		return errors.New(PointOfNoReturn)
	case done.Old != nil && done.Old.Version == done.New.Version && !done.Old.Unproven && done.New.Install.Kind() != api.InstallPatches:
		return errors.New("it had the same version before")
	case job.Removes && !slices.Contains(removable, job.Spec().Kind()):
		return errFirstVersion
	}
	how, err := e.installer(job)
	if c, ok := how.(undoChecker); ok && err == nil {
		return c.checkUndo(ctx, job)
	}
	return err
}

// StartBrokenWorkloads starts the services and containers that an update had stopped, after the update was rolled back. It
// skips services that are not enabled, because a cluster manager may control them.
func (e *Engine) StartBrokenWorkloads(ctx context.Context, victims *workloads.Record, log hclog.Logger) {
	now, _ := victims.Look(ctx, e.Host.Machine) // after an error, all victims count as stopped and are started
	for _, was := range inStartOrder(victims) {
		if w := now.All[was.Name]; w.Running && w.Restarts == 0 {
			continue
		}
		if err := e.restartWorkload(ctx, was); err != nil {
			log.Warn("not started after the rollback", "name", was.Name, telemetry.KeyError, err)
		}
	}
}

// inStartOrder returns the workloads with services before containers, because one of the services may be the
// container engine. Sockets are first, because systemd refuses to start one whose service runs.
func inStartOrder(r *workloads.Record) []workloads.Workload {
	rank := func(w workloads.Workload) int {
		if w.Engine == "" && w.IsSocket() {
			return 0
		}
		return 1
	}
	return slices.SortedFunc(maps.Values(r.Daemons), func(a, b workloads.Workload) int {
		return cmp.Or(rank(a)-rank(b), strings.Compare(a.Engine, b.Engine), strings.Compare(a.Name, b.Name))
	})
}

// restartWorkload restarts a container or an enabled service, which also resets its restart count.
func (e *Engine) restartWorkload(ctx context.Context, w workloads.Workload) error {
	switch {
	case w.Engine != "":
		return e.StartContainer(ctx, w.Engine, "restart", w.Container())
	case w.Enabled: // the rollback may have restored an earlier unit file, which systemd does not notice
		return errors.Join(ReloadUnits(ctx, startTime), RestartUnit(ctx, w.Name, startTime))
	}
	return nil
}

// StartContainer has an engine "start" or "restart" a container. Podman gets a scope of its own, because the process that
// watches the container could otherwise stay in the agent's service, and be killed with it.
func (e *Engine) StartContainer(ctx context.Context, engine, verb, name string) error {
	argv := []string{e.Host.Machine.EngineProgram(engine), verb, "--", name}
	if engine == "podman" && e.Host.Machine.HasSystemd() {
		argv = append([]string{"systemd-run", "--scope", "--quiet", "--collect", "--"}, argv...)
	}
	_, err := process.Ask(ctx, process.Question{Argv: argv, Timeout: startTime})
	return err
}

// DescribeRecovery waits until the services and containers that an update had stopped run again. It returns a sentence that
// says whether they have recovered. Each must be running at two checks in a row, with no restart in between, because a single
// check could pass just before the next crash.
func (e *Engine) DescribeRecovery(ctx context.Context, victims *workloads.Record) string {
	works := func(w workloads.Workload) bool { return w.Running || w.Idle() }
	var last workloads.Snapshot
	for deadline := time.Now().Add(DefaultCheckWithin); ; {
		if !backoff.Sleep(ctx, ServicesPause) {
			return "whether that has helped is not known"
		}
		now, err := victims.Look(ctx, e.Host.Machine)
		if err != nil {
			return "whether that has helped is not known: " + err.Error()
		}
		var down []string
		mayRecover := last.All == nil
		for _, was := range inStartOrder(victims) {
			w := now.All[was.Name]
			earlier := last.All[was.Name]
			if !works(w) || !works(earlier) || w.Restarts != earlier.Restarts {
				down = append(down, was.Name)
				mayRecover = mayRecover || works(w) || w.Starting || w.Retrying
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
