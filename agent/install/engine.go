package install

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/host/versions"
	"redflag/agent/install/checks"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/telemetry"
)

const (
	// MaxTries limits how often a reboot, the start of a new agent binary or a similar step is tried in a row.
	MaxTries = 3
	// rebootWait is how long a machine may take to shut down after the reboot command.
	rebootWait = 10 * time.Minute
	// refusalWait is how long the agent waits after a reboot command has failed. The command can fail
	// because the shutdown has begun.
	refusalWait = 10 * time.Second
	// revertTries is how often a rollback is tried before it is reported as failed.
	revertTries = 3
	revertPause = 2 * time.Second
	// maxCause is the maximum length of a failure message in bytes. It is small, because all nodes store the
	// message.
	maxCause = 1024
)

// Engine runs jobs. Only one job for an artifact may run at a time.
type Engine struct {
	Store *versions.Store
	Host  Host

	registered map[api.InstallType]Installer
	// step is called before and after each write to the journal, so that tests can simulate a crash there.
	step func(name string) error
}

// OnStep makes the engine and its store call f before and after each durable write. Tests use it to simulate a crash
// at that point.
func (e *Engine) OnStep(f func(name string) error) {
	e.step = f
	e.Store.Step = f
}

// Run runs an install job to its end. It returns nil if the new version is installed, a *RolledBackError if the old
// one was restored, ErrRestart if the agent must restart, and another error if nothing was changed or the rollback
// failed. If the agent stops, Run returns the context's cause, and the job continues at the agent's next start.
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
		done, err := e.runStage(ctx, how, job)
		if done || err != nil {
			return err
		}
	}
}

// Prefetch downloads the files that a job needs, without changing the machine. The files stay in the agent's package cache until
// the cache needs the space.
func (e *Engine) Prefetch(ctx context.Context, job *Job) error {
	how, err := e.installer(job)
	if err != nil {
		return err
	}
	job.ahead = true
	err = how.Stage(ctx, job)
	e.discardStaged(context.WithoutCancel(ctx), how, job)
	return e.withOutput(job, err)
}

// CheckInstalled returns nil if the version r is still properly installed: its install succeeded, its files or packages are
// in place, and its health checks pass. A failed install never counts, even if it has left all files in place, so
// that a retry runs it again.
func (e *Engine) CheckInstalled(ctx context.Context, r versions.Record, log hclog.Logger) error {
	if r.Unproven {
		return errors.New("its last install has failed")
	}
	job := &Job{Progress: Progress{New: r}, Log: log}
	how, err := e.installer(job)
	if err != nil {
		return err
	}
	err = how.CheckInstalled(ctx, job)
	if err == nil {
		err = checks.Run(ctx, checksOf(how, job), &job.Out)
	}
	return e.withOutput(job, err)
}

// runStage runs the current stage of a job, and writes the next stage to the journal. done is true once the job has
// finished.
func (e *Engine) runStage(ctx context.Context, how Installer, job *Job) (done bool, err error) {
	if job.Begun() { // once the machine is being changed, only each stage's own timeout applies, not the command's deadline
		var cancel context.CancelFunc
		ctx, cancel = transaction.UntilStop(ctx, job.Stop)
		defer cancel()
	}
	// Work that changes the machine is not cancelled when the agent stops. It has its own timeouts.
	steady := context.WithoutCancel(ctx)
	switch job.Stage {
	case StageNew:
		if err := e.checkCanRestartUnits(job); err != nil {
			return false, err
		}
		if job.IsRollback {
			e.useReserve(job)
		}
		if err := how.Stage(ctx, job); err != nil {
			e.discardStaged(steady, how, job)
			return false, e.withOutput(job, err)
		}
		job.NotifyDownloaded()
		return false, e.enterStage(job, StageStaged)
	case StageStaged:
		err := context.Cause(ctx)
		if err == nil {
			err = job.NotifyBegin()
		}
		if b, ok := how.(AfterHooker); ok && err == nil {
			err = b.AfterHooks(ctx, job)
		}
		if err != nil {
			if !isAgentStopping(ctx) {
				// Reset the journal before the files are deleted, so that the next start does not try to install
				// them.
				if err := e.enterStage(job, StageNew); err != nil {
					return false, err
				}
				e.discardStaged(steady, how, job)
			}
			return false, err
		}
		e.recordUnits(steady, job)
		if !job.IsRollback {
			e.keepReserve(job)
		}
		return false, e.enterStage(job, StageApplying)
	case StageApplying:
		return false, e.apply(steady, how, job)
	case StageRebooting:
		return false, e.checkContactBeforeWait(ctx, how, job, e.reboot(ctx, how, job))
	case StageProving:
		return false, e.awaitNewAgentPoll(ctx, job)
	case StageVerifying:
		return false, e.nextOrRollBack(job, StageChecking, e.verify(ctx, how, job))
	case StageChecking:
		k, ok := how.(KernelChanger)
		if ok && job.resumed && k.TrialHasStarted(job) && !job.Healthy { // a reboot during the checks may have returned the machine to its previous kernel
			return false, e.enterStage(job, StageVerifying)
		}
		return false, e.checkHealthAndContact(ctx, how, job)
	case StageCommitting:
		if job.resumed && !mayRepeat(how) {
			return false, e.startRollback(job, errInterrupted)
		}
		return false, e.nextOrRollBack(job, StageCleaning, how.Commit(steady, job))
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
		if err := how.Cleanup(steady, job); err != nil {
			job.Log.Warn("leftovers of the install not removed", telemetry.KeyError, err)
		}
		if job.Old != nil {
			e.keepReserve(job)
		}
		return true, job.outcome(how)
	case StageReverting:
		if err := e.checkContactAfterFailure(ctx, how, job); err != nil {
			return false, err
		}
		return false, e.revertStage(ctx, how, job)
	default:
		return false, e.revertStage(ctx, how, job)
	}
}

// isAgentStopping reports whether ctx was cancelled because the agent is stopping. The job then continues at the agent's next
// start. The result is false if a deadline has passed or the command was cancelled.
func isAgentStopping(ctx context.Context) bool {
	return ctx.Err() != nil && errors.Is(context.Cause(ctx), context.Canceled)
}

// NotifyDownloaded calls Downloaded, if that is set.
func (j *Job) NotifyDownloaded() {
	if j.Downloaded != nil {
		j.Downloaded()
	}
}

// NotifyBegin calls Begin, if that is set.
func (j *Job) NotifyBegin() error {
	if j.Begin == nil {
		return nil
	}
	return j.Begin()
}

var errInterrupted = errors.New("the install was interrupted")

func (e *Engine) apply(ctx context.Context, how Installer, job *Job) error {
	if job.resumed && !mayRepeat(how) {
		return e.startRollback(job, errInterrupted)
	}
	restart, err := how.Apply(ctx, job)
	if errors.Is(err, transaction.ErrDetached) {
		return err
	}
	if err != nil {
		return e.startRollback(job, err)
	}
	job.Restart = restart
	if err := e.restartAfterApply(ctx, how, job); err != nil {
		return e.startRollback(job, err)
	}
	job.Awaits = restart == RestartModule
	job.Log.Info("version switched", "to", job.New.Version, "restart", string(restart))
	switch restart {
	case RestartAgent:
		if err := e.enterStage(job, StageProving); err != nil {
			return err
		}
		return ErrRestart
	case RestartSystem, RestartModule:
		return e.enterStage(job, StageRebooting)
	default:
		return e.enterStage(job, StageVerifying)
	}
}

// nextOrRollBack enters the stage next if err is nil, and otherwise starts the rollback. If err says that the
// package manager is still running without the agent, the job stays in its stage until the agent's next start.
func (e *Engine) nextOrRollBack(job *Job, next Stage, err error) error {
	if errors.Is(err, transaction.ErrDetached) {
		return err
	}
	if errors.Is(err, ErrRebootAgain) {
		return e.enterStage(job, StageRebooting)
	}
	if err != nil {
		return e.startRollback(job, err)
	}
	return e.enterStage(job, next)
}

// startRollback records cause as the reason why the install failed, and moves the job to the rollback stage.
func (e *Engine) startRollback(job *Job, cause error) error {
	cause = e.withOutput(job, cause)
	job.Log.Warn("install failed, rolling back", "stage", string(job.Stage), telemetry.KeyError, cause)
	job.Cause = &api.Failure{Class: ClassOf(cause), Message: ClipCause(cause.Error())}
	return e.enterStage(job, StageReverting)
}

// enterStage moves the job to the stage next, and writes that to the journal.
func (e *Engine) enterStage(job *Job, next Stage) error {
	job.Stage = next
	job.resumed = false
	job.Tries = 0
	job.Healthy = false
	return e.save(job)
}

func (e *Engine) save(job *Job) error {
	name := string(job.Stage)
	if err := e.callTestHook("before " + name + " is journalled"); err != nil {
		return err
	}
	if err := job.Save(&job.Progress); err != nil {
		return err
	}
	return e.callTestHook(name + " journalled")
}

func (e *Engine) callTestHook(name string) error {
	if e.step == nil {
		return nil
	}
	return e.step(name)
}

// discardStaged removes the staged files of a job that has not changed the machine.
func (e *Engine) discardStaged(ctx context.Context, how Installer, job *Job) {
	if err := errors.Join(how.Cleanup(ctx, job), e.Store.Discard(job.New.Name)); err != nil {
		job.Log.Warn("leftovers of the install not removed", telemetry.KeyError, err)
	}
}

// withOutput appends the recent output of scripts and tools to err, if there is any.
func (e *Engine) withOutput(job *Job, err error) error {
	out := strings.TrimSpace(job.Out.String())
	if err == nil || out == "" {
		return err
	}
	job.Out.Reset()
	return fmt.Errorf("%w; output: %s", err, out)
}

// outcome returns the result of a finished job.
func (j *Job) outcome(how Installer) error {
	_, inPart := how.(PartialReverter)
	switch {
	case j.Cause == nil:
		return nil
	case j.Stuck != "" && (inPart || j.MustStay()):
		return api.Failf(j.Cause.Class, "%s; %s", j.Cause.Message, j.Stuck)
	case j.Stuck != "":
		return api.Failf(j.Cause.Class, "%s; and the version before could not be restored: %s", j.Cause.Message, j.Stuck)
	default:
		return &RolledBackError{j.Cause}
	}
}

// ClipCause shortens the message of a failure to the length that nodes store.
func ClipCause(s string) string { return Clip(s, maxCause) }

// Clip shortens s to at most limit bytes by cutting out its middle, and removes secrets from URLs. It keeps the
// beginning, which says what failed, and more of the end, where programs print the reason.
func Clip(s string, limit int) string {
	s = strings.ToValidUTF8(secreturl.Redact(s), "")
	if len(s) <= limit {
		return s
	}
	const gap = " [...] "
	head := limit / 3
	return strings.ToValidUTF8(s[:head]+gap+s[len(s)-(limit-head-len(gap)):], "")
}
