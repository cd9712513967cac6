package install

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/install/checks"
	"redflag/agent/packages/transaction"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/secreturl"
	"redflag/internal/telemetry"
)

const (
	// maxTries caps reboots in a row, and starts of a new binary.
	maxTries = 3
	// rebootWait is how long a machine may take to go down.
	rebootWait = 10 * time.Minute
	// refusalWait is how long the agent waits after a reboot command has failed. The command can fail
	// because the shutdown has begun.
	refusalWait = 10 * time.Second
	// revertTries is how often a rollback is tried before it is reported as failed.
	revertTries = 3
	revertPause = 2 * time.Second
	// maxCause bounds the message of a failure, in bytes: it is replicated.
	maxCause = 1024
)

// Engine runs jobs. Only one job for an artifact may run at a time.
type Engine struct {
	Store *versions.Store
	Host  Host

	// step is called around each durable step; tests crash there.
	step func(name string) error
}

// OnStep makes the engine and its store call f around each durable step.
// Tests crash there.
func (e *Engine) OnStep(f func(name string) error) { e.step, e.Store.Step = f, f }

// Run runs a job until its outcome. It returns nil if the new version runs, a
// *RolledBackError if the old one is restored, another error if nothing was changed or
// the rollback failed, and ErrRestart if the agent must restart. When the agent stops
// the job is held for its next start, and Run returns the context's cause.
func (e *Engine) Run(ctx context.Context, job *Job) error {
	how, err := e.installer(job)
	if err != nil {
		return err
	}
	job.resumed = job.Stage != StageNew
	for {
		if job.Watch != nil {
			job.Watch(job.Stage)
		}
		done, err := e.advance(ctx, how, job)
		if done || err != nil {
			return err
		}
	}
}

// Prefetch does the part of a job that fetches files and changes nothing. They stay in the
// mirror of the agent until it needs the room.
func (e *Engine) Prefetch(ctx context.Context, job *Job) error {
	how, err := e.installer(job)
	if err != nil {
		return err
	}
	job.ahead = true
	err = how.stage(ctx, job)
	e.abandon(context.WithoutCancel(ctx), how, job)
	return e.explain(job, err)
}

// Holds returns nil if the machine is as a record of the store says: the install succeeded,
// its files or packages are in place, and the version's health checks pass. An install that
// failed without a rollback may have put all files in place: its next try must not succeed
// because of them.
func (e *Engine) Holds(ctx context.Context, r versions.Record, log hclog.Logger) error {
	if r.Unproven {
		return errors.New("its last install has failed")
	}
	job := &Job{Progress: Progress{New: r}, Log: log}
	how, err := e.installer(job)
	if err != nil {
		return err
	}
	err = how.holds(ctx, job)
	if err == nil {
		err = checks.Run(ctx, e.checksOf(job), &job.out)
	}
	return e.explain(job, err)
}

// advance does the work of one stage and journals the next.
func (e *Engine) advance(ctx context.Context, how installer, job *Job) (done bool, err error) {
	if job.Begun() { // each stage has a time-out of its own, so the command's deadline no longer counts
		var cancel context.CancelFunc
		ctx, cancel = transaction.UntilStop(ctx, job.Stop)
		defer cancel()
	}
	// A shutdown does not interrupt work that changes the machine: it has time-outs.
	steady := context.WithoutCancel(ctx)
	switch job.Stage {
	case StageNew:
		if err := e.canRestartUnits(job); err != nil {
			return false, err
		}
		if err := how.stage(ctx, job); err != nil {
			e.abandon(steady, how, job)
			return false, e.explain(job, err)
		}
		return false, e.to(job, StageStaged)
	case StageStaged:
		err := context.Cause(ctx)
		if err == nil {
			err = job.begin()
		}
		if b, ok := how.(beginner); ok && err == nil {
			err = b.begun(ctx, job)
		}
		if err != nil {
			if !held(ctx) {
				// Journalled first: the next start must not apply deleted files.
				if err := e.to(job, StageNew); err != nil {
					return false, err
				}
				e.abandon(steady, how, job)
			}
			return false, err
		}
		e.noteInvocations(steady, job)
		return false, e.to(job, StageApplying)
	case StageApplying:
		return false, e.apply(steady, how, job)
	case StageRebooting:
		return false, e.confirmBeforeWait(ctx, job, e.reboot(ctx, how, job))
	case StageProving:
		return false, e.prove(ctx, job)
	case StageVerifying:
		return false, e.try(job, StageChecking, e.verify(ctx, how, job))
	case StageChecking:
		if job.resumed && job.Trial.Started && !job.Healthy { // the machine may be on its previous kernel again
			return false, e.to(job, StageVerifying)
		}
		return false, e.checkAndConfirm(ctx, job)
	case StageCommitting:
		if job.resumed && !how.repeatable() {
			return false, e.back(job, errInterrupted)
		}
		return false, e.try(job, StageCleaning, how.commit(steady, job))
	case StageCleaning:
		if job.Cause == nil {
			job.New.Unproven = false
			if job.Earlier { // a later rollback must not return to the version that was just undone
				job.New.Previous = ""
			}
			if err := e.Store.SaveRecord(job.New); err != nil {
				job.Log.Warn("success of the install not recorded; the next command for this version installs it again", telemetry.KeyError, err)
			}
		}
		if err := how.cleanup(steady, job); err != nil {
			job.Log.Warn("leftovers of the install not removed", telemetry.KeyError, err)
		}
		return true, job.outcome()
	case StageReverting:
		if err := e.confirmRest(ctx, job); err != nil {
			return false, err
		}
		return false, e.revertStage(ctx, how, job)
	default:
		return false, e.revertStage(ctx, how, job)
	}
}

// held reports whether ctx ended because the agent stops, so that the job continues with
// its next start. A deadline or a cancelled command does not hold a job.
func held(ctx context.Context) bool {
	return ctx.Err() != nil && errors.Is(context.Cause(ctx), context.Canceled)
}

func (j *Job) begin() error {
	if j.Begin == nil {
		return nil
	}
	return j.Begin()
}

var errInterrupted = errors.New("the install was interrupted")

func (e *Engine) apply(ctx context.Context, how installer, job *Job) error {
	if job.resumed && !how.repeatable() {
		return e.back(job, errInterrupted)
	}
	restart, err := how.apply(ctx, job)
	if errors.Is(err, transaction.ErrDetached) {
		return err
	}
	if err == nil {
		err = e.restartUnits(ctx, job)
	}
	if err != nil {
		return e.back(job, err)
	}
	job.Restart, job.Awaits = restart, restart == RestartModule
	job.Log.Info("version switched", "to", job.New.Version, "restart", string(restart))
	switch restart {
	case RestartAgent:
		if err := e.to(job, StageProving); err != nil {
			return err
		}
		return ErrRestart
	case RestartSystem, RestartModule:
		return e.to(job, StageRebooting)
	default:
		return e.to(job, StageVerifying)
	}
}

// try enters the next stage if err is nil, and rolls back otherwise. A stage whose work
// continues without the agent is entered again with the agent's next start.
func (e *Engine) try(job *Job, next Stage, err error) error {
	if errors.Is(err, transaction.ErrDetached) {
		return err
	}
	if errors.Is(err, errRestartAgain) {
		return e.to(job, StageRebooting)
	}
	if err != nil {
		return e.back(job, err)
	}
	return e.to(job, next)
}

// back journals that the install is rolled back, and why.
func (e *Engine) back(job *Job, cause error) error {
	cause = e.explain(job, cause)
	job.Log.Warn("install failed, rolling back", "stage", string(job.Stage), telemetry.KeyError, cause)
	job.Cause = &api.Failure{Class: ClassOf(cause), Message: clip(cause.Error())}
	return e.to(job, StageReverting)
}

// to journals the next stage.
func (e *Engine) to(job *Job, next Stage) error {
	job.Stage, job.resumed, job.Tries = next, false, 0
	job.Healthy = false
	return e.save(job)
}

func (e *Engine) save(job *Job) error {
	name := string(job.Stage)
	if err := e.mark("before " + name + " is journalled"); err != nil {
		return err
	}
	if err := job.Save(&job.Progress); err != nil {
		return err
	}
	return e.mark(name + " journalled")
}

func (e *Engine) mark(name string) error {
	if e.step == nil {
		return nil
	}
	return e.step(name)
}

// abandon removes the files of a job that has changed nothing.
func (e *Engine) abandon(ctx context.Context, how installer, job *Job) {
	if err := errors.Join(how.cleanup(ctx, job), e.Store.Discard(job.New.Name)); err != nil {
		job.Log.Warn("leftovers of the install not removed", telemetry.KeyError, err)
	}
}

// explain adds the output of scripts and tools to err.
func (e *Engine) explain(job *Job, err error) error {
	out := strings.TrimSpace(job.out.String())
	if err == nil || out == "" {
		return err
	}
	job.out.Reset()
	return fmt.Errorf("%w; output: %s", err, out)
}

// outcome returns the result of a finished job.
func (j *Job) outcome() error {
	switch {
	case j.Cause == nil:
		return nil
	case j.Stuck != "" && j.New.Install.Kind() == api.InstallPatches:
		return api.Failf(j.Cause.Class, "%s; %s", j.Cause.Message, j.Stuck)
	case j.Stuck != "":
		return api.Failf(j.Cause.Class, "%s; and the version before could not be restored: %s", j.Cause.Message, j.Stuck)
	default:
		return &RolledBackError{j.Cause}
	}
}

func clip(s string) string { return Clip(s, maxCause) }

// Clip shortens s to at most limit bytes. It keeps the beginning, which says what failed,
// and more of the end: a program prints the reason last. URLs lose their secret parts.
func Clip(s string, limit int) string {
	s = strings.ToValidUTF8(secreturl.Redact(s), "")
	if len(s) <= limit {
		return s
	}
	const gap = " [...] "
	head := limit / 3
	return strings.ToValidUTF8(s[:head]+gap+s[len(s)-(limit-head-len(gap)):], "")
}
