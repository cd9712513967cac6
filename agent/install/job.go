package install

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/install/setup"
	"redflag/agent/install/slots"
	"redflag/agent/packages/patchset"
	"redflag/agent/process"
	"redflag/agent/versions"
	"redflag/agent/workloads"
	"redflag/api"
)

// Stage is the progress of an install. It is journalled before its work begins.
type Stage string

// The stages, in their order; the last four are those of a rollback.
const (
	StageNew        Stage = ""
	StageStaged     Stage = "staged"     // the new version is on disk, beside the running one
	StageApplying   Stage = "applying"   // the new version replaces the running one
	StageRebooting  Stage = "rebooting"  // the machine, or a part of it, restarts
	StageProving    Stage = "proving"    // the agent's new binary must show that it polls
	StageVerifying  Stage = "verifying"  // the installer checks the machine
	StageChecking   Stage = "checking"   // the health gate
	StageCommitting Stage = "committing" // after this only an operator can roll back
	StageCleaning   Stage = "cleaning"   // the outcome is final; leftovers are removed

	StageReverting       Stage = "reverting"
	StageRevertRebooting Stage = "revert_rebooting"
	StageRevertVerifying Stage = "revert_verifying"
	StageFailing         Stage = "failing" // the installer is told of the failure
)

// Progress is all that must survive a crash in the middle of an install.
type Progress struct {
	Stage Stage            `json:"stage"`
	New   versions.Record  `json:"new"`
	Old   *versions.Record `json:"old,omitempty"` // what was current; nil for nothing
	// Kept says that New is in the store already: a rollback by command.
	Kept bool `json:"kept,omitempty"`
	// Earlier says that New is older than Old and not in the store. This happens in a rollback command on a
	// machine that has not kept the previous version.
	Earlier bool `json:"earlier,omitempty"`
	// Restart is what the new version needs to restart, if anything.
	Restart Restart `json:"restart,omitempty"`
	BootID  string  `json:"boot_id,omitempty"` // of the boot that a reboot should end
	Tries   int     `json:"tries,omitempty"`   // reboots or starts requested in this stage
	// Invocations has the run of each unit of the health checks before the install, as systemd names it.
	Invocations map[string]string `json:"invocations,omitempty"`
	// Awaits says that the module has not been called for its restart yet.
	Awaits bool `json:"awaits,omitempty"`
	// Late says that the job has waited for a restart that was given up, or for a node, so that the machine must not change any more.
	Late bool `json:"late,omitempty"`
	// Healthy says that the health checks have passed, and only the contact with a node is missing.
	Healthy bool `json:"healthy,omitempty"`
	// Confirmed says that the packages have left the network intact, and their restart has had to wait.
	Confirmed bool `json:"confirmed,omitempty"`
	// Cause is why the install is rolled back, and Stuck why that failed.
	Cause *api.Failure `json:"cause,omitempty"`
	Stuck string       `json:"stuck,omitempty"`
	// Patches is what a patch set has changed, observed afterwards.
	Patches *api.PatchResult `json:"patches,omitempty"`
	// Release is that of the operating system before a patch set, which may change it. Agents up to 1.0.0 have noted none.
	Release string `json:"release,omitempty"`
	// Upgrade says that a patch set is a release upgrade, and Switched that it has changed the machine's package sources.
	Upgrade  bool `json:"upgrade,omitempty"`
	Switched bool `json:"switched,omitempty"`
	// Empty says that a patch set changes no package. Stays is then the directory of the set that remains current, if any.
	Empty bool   `json:"empty,omitempty"`
	Stays string `json:"stays,omitempty"`
	// Broken lists the packages of a patch set that could not be configured, and are undone.
	Broken []api.PackageChange `json:"broken,omitempty"`
	// ForKernel says that a patch set restarts the machine for a newer kernel.
	ForKernel bool `json:"for_kernel,omitempty"`
	// Victims has the services and containers for whose death a patch set is undone. KernelWaits says that the
	// maintenance window was closed then, so that this rollback leaves the running kernel.
	Victims     *workloads.Record `json:"victims,omitempty"`
	KernelWaits bool              `json:"kernel_waits,omitempty"`
	// Trial is what a patch set has asked of the boot loader.
	Trial Trial `json:"trial,omitzero"`
	// Origin is the device's boot state before a system image was written.
	Origin *slots.Origin `json:"origin,omitempty"`
	// Found is the state of a Windows installer's product before the install.
	Found setup.State `json:"found,omitempty"`
	// Unlisted says that such an installer has succeeded, and that Windows does not list its product.
	Unlisted bool `json:"unlisted,omitempty"`
}

// Begun reports whether the running version may have been touched, so that the
// job must be brought to its outcome whatever else is wanted.
func (p *Progress) Begun() bool {
	return p != nil && p.Stage != StageNew && p.Stage != StageStaged
}

// Restart is what has to restart before the next stage can run.
type Restart string

// The ways to restart.
const (
	RestartNone   Restart = ""
	RestartSystem Restart = "system" // the machine; the engine reboots it
	RestartModule Restart = "module" // what the update module owns; the module restarts it
	RestartAgent  Restart = "agent"  // the agent, as another binary
)

// Job is one install.
type Job struct {
	Progress
	// Fill writes the payload to w and fails unless it is the signed one. It may be
	// called again after a restart, where the files on disk were changed.
	Fill func(w io.Writer) error
	// Save makes Progress durable.
	Save func(*Progress) error
	// Begin is called before the new version takes over, and before a repair of the package manager. An
	// error stops the install; it may be nil.
	Begin func() error
	// Stop is closed when the agent stops, which holds the job also where the
	// context of Run has ended for another reason; it may be nil.
	Stop <-chan struct{}
	// BeforeRestart is called right before the machine, or what a module owns, restarts; it may be nil. undo is
	// true in a rollback, which ignores the result. Otherwise a StayUpError skips the restart, and any other error ends Run:
	// the next Run continues here.
	BeforeRestart func(ctx context.Context, undo bool) error
	// NoReboot says that the machine's owner allows no restart for a patch set.
	NoReboot bool
	// WindowOpen reports whether the machine's maintenance window is open now; nil means that it always is.
	WindowOpen func() bool
	// SkipsEmpty allows ErrUnchanged; see api.Terms.
	SkipsEmpty bool
	// Confirm returns an api.ErrorHealth if the change has cut the machine off from the nodes; it may be nil. With patient
	// it waits out an outage. Any other error ends Run, and the next Run continues here.
	Confirm func(ctx context.Context, patient bool) error
	// OnlyNewer refuses a binary of the agent that is older than the running one.
	OnlyNewer bool
	// Afford is called before a patch set fetches its packages; it may be nil.
	Afford patchset.Afford
	// Watch is called with each stage; it may be nil.
	Watch func(Stage)
	Log   hclog.Logger
	// Skipped is set by the staging of a patch set: the number of package sources that it has left out.
	Skipped int

	resumed bool   // the stage was entered by an earlier run of this process
	ahead   bool   // the job only fetches
	intact  bool   // this process has found the new version's files as they were signed
	refusal error  // of the last reboot command
	out     output // of scripts and tools
}

// output keeps the end of what programs print: since it was reset last, and of all.
type output struct {
	process.Tail
	all process.Tail
}

// Write implements io.Writer.
func (o *output) Write(p []byte) (int, error) {
	if _, err := o.all.Write(p); err != nil {
		return 0, err
	}
	return o.Tail.Write(p)
}

// add appends text, unless the output has it already.
func (o *output) add(text string) {
	if !strings.Contains(o.String(), text) {
		_, _ = io.WriteString(o, text) // a Tail takes everything
	}
}

// Output returns the end of what scripts, modules and package managers printed.
func (j *Job) Output() string { return j.out.all.String() }

// countTry journals another run of a program that may terminate the agent, for example by restarting
// the machine. It fails after maxTries, to break such a loop.
func (j *Job) countTry() error {
	if j.Tries >= maxTries {
		return errInterrupted
	}
	j.Tries++
	return j.Save(&j.Progress)
}

// how is never nil.
func (j *Job) how() *api.Install {
	if j.New.Install == nil {
		return &api.Install{}
	}
	return j.New.Install
}

// ErrRestart says that the agent must restart as the binary that is now current. The
// job continues afterwards.
var ErrRestart = errors.New("the agent restarts as its new version")

// StayUpError says why a restart is left out.
type StayUpError string

// Error implements error.
func (e StayUpError) Error() string { return string(e) }

// RolledBackError says that the install failed and that the version before is restored.
type RolledBackError struct{ Cause *api.Failure }

// Error implements error.
func (e *RolledBackError) Error() string { return e.Cause.Message }

// Class returns the class of the failure.
func (e *RolledBackError) Class() api.ErrorClass { return e.Cause.Class }

// errNoRollback says that an installer cannot restore the version before.
var errNoRollback = errors.New("no rollback is possible")

// installer installs payloads of one type. A method may be called again after a crash
// in the middle of it, except apply and commit of an installer that is not repeatable:
// the engine rolls those back.
type installer interface {
	repeatable() bool
	// stage writes the new version to disk and does not change the running one.
	stage(ctx context.Context, job *Job) error
	// apply makes the new version the running one.
	apply(ctx context.Context, job *Job) (Restart, error)
	verify(ctx context.Context, job *Job) error
	// holds looks at the machine, and returns nil if it is as job.New says.
	holds(ctx context.Context, job *Job) error
	commit(ctx context.Context, job *Job) error
	// revert makes the old version the running one, whatever part of apply is done.
	revert(ctx context.Context, job *Job) error
	// failed is called after revert.
	failed(ctx context.Context, job *Job) error
	// cleanup removes what only the install needed.
	cleanup(ctx context.Context, job *Job) error
}

// beginner is an installer that looks at the machine again after Job.Begin, which runs the owner's hooks.
type beginner interface {
	begun(ctx context.Context, job *Job) error
}

// rebooter is an installer that restarts what it owns.
type rebooter interface {
	reboot(ctx context.Context, job *Job) error
	revertReboot(ctx context.Context, job *Job) error
}

// postponer is an installer whose result is usable if the machine refuses to restart.
type postponer interface {
	// postpone records that the restart is pending, and why.
	postpone(job *Job, why error)
}

// revertRestarter is an installer whose rollback can need a restart of the machine, even if it has failed.
type revertRestarter interface {
	revertNeedsRestart(ctx context.Context, job *Job) bool
}

// restartPreparer is an installer that sets up the boot which follows its install.
type restartPreparer interface {
	prepareRestart(ctx context.Context, job *Job) error
}

// returner is an installer whose rollback can have a second part, after its restart.
type returner interface {
	// returned reports whether that part is due.
	returned(job *Job) bool
}

// revertVerifier is an installer that checks the machine after the restart of a rollback.
type revertVerifier interface {
	verifyRevert(ctx context.Context, job *Job) error
}

// stepTimeout bounds one script, tool or module call, unless the payload says
// otherwise.
const stepTimeout = 10 * time.Minute

func (j *Job) timeout() time.Duration {
	if d := j.how().StepTimeout; d > 0 {
		return time.Duration(d)
	}
	return stepTimeout
}
