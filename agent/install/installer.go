package install

import (
	"context"
	"errors"

	"redflag/api"
)

// Installer installs payloads of one type. After a crash the interrupted method is called again. The exceptions are
// Apply and Commit of an unrepeatable installer: the engine then rolls back instead.
//
// An installer may also implement the other interfaces of this file.
type Installer interface {
	// Stage writes the new version to disk and does not change the running one.
	Stage(ctx context.Context, job *Job) error
	// Apply makes the new version the running one.
	Apply(ctx context.Context, job *Job) (Restart, error)
	// Verify checks the machine after Apply and its restart, before the health checks.
	Verify(ctx context.Context, job *Job) error
	// CheckInstalled inspects the machine, and returns nil if the version job.New is properly installed.
	CheckInstalled(ctx context.Context, job *Job) error
	// Commit is called when all checks have passed.
	Commit(ctx context.Context, job *Job) error
	// Revert restores the old version, however far Apply has got.
	Revert(ctx context.Context, job *Job) error
	// AfterRevert is called when a failed install has been rolled back, or its rollback has failed.
	AfterRevert(ctx context.Context, job *Job) error
	// Cleanup removes what only the install needed.
	Cleanup(ctx context.Context, job *Job) error
}

var (
	// ErrNoRollback from Revert means that the installer cannot restore the previous version, so that another try is useless.
	ErrNoRollback = errors.New("no rollback is possible")
	// ErrRebootAgain from Verify or Commit returns the job to its reboot stage, to repeat a trial boot.
	ErrRebootAgain = errors.New("the trial boot is repeated")
)

// unrepeatable is an installer that runs a program of the user, which may not expect to run twice.
type unrepeatable interface {
	neverRepeat()
}

// mayRepeat reports whether an Apply or Commit that a crash has interrupted may be called again.
func mayRepeat(how Installer) bool {
	_, never := how.(unrepeatable)
	return !never
}

// AfterHooker is an installer that records the machine's state after Job.Begin has run the administrator's hooks.
type AfterHooker interface {
	AfterHooks(ctx context.Context, job *Job) error
}

// rebooter is an installer that performs its own restarts, instead of letting the engine reboot the machine.
type rebooter interface {
	reboot(ctx context.Context, job *Job) error
	revertReboot(ctx context.Context, job *Job) error
}

// Postponer is an installer whose new version is in use before its reboot. The install stays valid if the machine refuses to
// reboot.
type Postponer interface {
	// PostponeReboot records that a reboot is still needed, and why it has not happened.
	PostponeReboot(job *Job, why error)
}

// RevertVerifier is an installer that checks the machine after the restart of a rollback.
type RevertVerifier interface {
	VerifyRevert(ctx context.Context, job *Job) error
}

// Keeper is an installer that has work to do after the failed install of a version that must stay.
type Keeper interface {
	// Keep is called instead of Revert. It returns ErrIrreversible, unless the new version has never run and is gone.
	Keep(ctx context.Context, job *Job) error
}

// undoChecker is an installer that cannot undo each of its finished installs.
type undoChecker interface {
	// checkUndo returns why the finished install of job.New cannot be undone, or nil.
	checkUndo(ctx context.Context, job *Job) error
}

// PartialReverter is an installer whose Revert may leave a part of the new version in place on purpose. Its error then describes
// what stays, and the engine reports that text as it is.
type PartialReverter interface {
	// MayWidenRevert reports whether Revert would undo only a part, and would still undo everything if the class of job.Cause
	// became api.ErrorHealth.
	MayWidenRevert(job *Job) bool
	// RolledBackInPart reports whether an operator's rollback has failed only because some parts could not be undone.
	RolledBackInPart(job *Job) bool
}

// KernelChanger is an installer that may bring a new kernel, which the machine boots once on trial.
type KernelChanger interface {
	// PrepareReboot configures the boot loader before the reboot of an install.
	PrepareReboot(ctx context.Context, job *Job) error
	// TrialHasStarted reports whether the new kernel has booted. Until Commit, another reboot returns to the previous kernel.
	TrialHasStarted(job *Job) bool
	// RunsTrialKernel reports whether the machine runs the new kernel now.
	RunsTrialKernel(job *Job) bool
	// RevertNeedsReboot reports whether a rollback needs a reboot. It is called after Revert, even if that has failed.
	RevertNeedsReboot(ctx context.Context, job *Job) bool
	// CheckOldKernel returns an error if the kernel into which a rollback would reboot cannot boot.
	CheckOldKernel(ctx context.Context, job *Job) error
	// ContinueRevert is called after the reboot of a rollback. If it returns true, Revert is called again.
	ContinueRevert(job *Job) bool
}

// ServiceWatcher is an installer that compares all services of the machine before and after an install.
type ServiceWatcher interface {
	// HealthChecks returns those of the job's health checks that the machine must pass.
	HealthChecks(job *Job) []api.HealthCheck
	// JudgeFailure returns the error with which the install fails after Verify has returned err. It may run the health checks
	// to decide. Unlike the context of Verify, ctx ends when the agent stops.
	JudgeFailure(ctx context.Context, job *Job, err error, runHealthChecks func() error) error
}
