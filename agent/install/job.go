package install

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/host/process"
	"redflag/agent/host/versions"
	"redflag/agent/host/workloads"
	"redflag/agent/install/setup"
	"redflag/agent/install/slots"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/distro/excluded"
)

// Stage is a step of an install. Each stage is written to the journal before its work begins.
type Stage string

// The stages, in their order; the last four are those of a rollback.
const (
	StageNew        Stage = ""
	StageStaged     Stage = "staged"     // the new version is on disk, beside the running one
	StageApplying   Stage = "applying"   // the new version replaces the running one
	StageRebooting  Stage = "rebooting"  // the machine, or a part of it, restarts
	StageProving    Stage = "proving"    // the new agent binary must poll a node
	StageVerifying  Stage = "verifying"  // the installer checks the machine
	StageChecking   Stage = "checking"   // the health checks run
	StageCommitting Stage = "committing" // after this only an operator can roll back
	StageCleaning   Stage = "cleaning"   // the outcome is final; leftovers are removed

	StageReverting       Stage = "reverting"
	StageRevertRebooting Stage = "revert_rebooting"
	StageRevertVerifying Stage = "revert_verifying"
	StageFailing         Stage = "failing" // the installer runs its failure handler
)

// Progress is the state of an install that is kept in the journal, so that the install can continue after a crash.
type Progress struct {
	Stage Stage            `json:"stage"`
	New   versions.Record  `json:"new"`
	Old   *versions.Record `json:"old,omitempty"` // the version that was current before; nil if there was none
	// IsRollback is true if the job is an operator's rollback to the version New, which is still in the store.
	IsRollback bool `json:"kept,omitempty"`
	// Earlier is true if the job is an operator's rollback to the version New, which is no longer in the store and
	// must be downloaded.
	Earlier bool `json:"earlier,omitempty"`
	// Removes is true if the job undoes the finished first install of New. It begins with StageReverting.
	Removes bool `json:"removes,omitempty"`
	// Restart is what the new version needs to restart, if anything.
	Restart Restart `json:"restart,omitempty"`
	BootID  string  `json:"boot_id,omitempty"` // ID of the boot in which the reboot was requested
	Tries   int     `json:"tries,omitempty"`   // reboots or starts requested in this stage
	// Invocations holds systemd's invocation ID of each checked service from before the install. An unchanged ID
	// shows that the service was not restarted.
	Invocations map[string]string `json:"invocations,omitempty"`
	// Definitions holds a hash of the unit files from before the install, for each service that the job may restart.
	Definitions map[string]string `json:"definitions,omitempty"`
	// Stopped lists those of them that were not running before the install.
	Stopped []string `json:"stopped,omitempty"`
	// Outdated lists the checked services whose program or libraries a patch set has replaced. They are restarted.
	Outdated []string `json:"outdated,omitempty"`
	// Awaits is true if an update module has asked for a restart, and has not been called to perform it yet.
	Awaits bool `json:"awaits,omitempty"`
	// Late is true if the job continues after a long wait for a reboot or a node. It must then make no further
	// changes to the machine.
	Late bool `json:"late,omitempty"`
	// Healthy is true if the health checks have passed, and the job only waits until a node is reachable.
	Healthy bool `json:"healthy,omitempty"`
	// Confirmed is true if a node was reachable after the packages were installed, while the reboot had to wait.
	Confirmed bool `json:"confirmed,omitempty"`
	// Cause is the failure that started the rollback. Stuck says why the rollback has failed too, if it has.
	Cause *api.Failure `json:"cause,omitempty"`
	Stuck string       `json:"stuck,omitempty"`
	// Patches is what a patch set has changed, observed afterwards.
	Patches *api.PatchResult `json:"patches,omitempty"`
	// Release is the release of the operating system before the patch set, which may change it. A stored install may
	// lack it.
	Release string `json:"release,omitempty"`
	// Excluded are the exclusions with which a patch set is planned. They stay the same once it has begun.
	Excluded excluded.Packages `json:"excluded,omitempty"`
	// Upgrade is true if the patch set is a release upgrade. Switched is true once it has changed the machine's
	// repositories.
	Upgrade  bool `json:"upgrade,omitempty"`
	Switched bool `json:"switched,omitempty"`
	// Empty is true if the patch set changes no package. Stays is then the directory of the earlier set, which
	// remains the current one.
	Empty bool   `json:"empty,omitempty"`
	Stays string `json:"stays,omitempty"`
	// Broken lists the packages of a patch set that failed to configure, and are rolled back.
	Broken []api.PackageChange `json:"broken,omitempty"`
	// ForKernel is true if the patch set reboots the machine to start a newer kernel.
	ForKernel bool `json:"for_kernel,omitempty"`
	// Victims is set if the machine repairs itself, and lists the services and containers that have died. KernelWaits is
	// true if the maintenance window was closed at that time, so that the rollback does not reboot into the previous
	// kernel.
	Victims     *workloads.Record `json:"victims,omitempty"`
	KernelWaits bool              `json:"kernel_waits,omitempty"`
	// Trial is the state of the trial boot of a new kernel.
	Trial Trial `json:"trial,omitzero"`
	// Origin is the device's boot state before a system image was written.
	Origin *slots.Origin `json:"origin,omitempty"`
	// Found is the state of a Windows installer's product before the install.
	Found setup.State `json:"found,omitempty"`
	// Unlisted is true if a Windows installer has reported success, but Windows does not list its product as
	// installed.
	Unlisted bool `json:"unlisted,omitempty"`
}

// Trial is the state of a trial boot: GRUB starts a new kernel once, and falls back to the previous one unless the
// agent confirms it.
type Trial struct {
	// Previous is the release of the kernel to which GRUB is pinned. New is the release of the kernel that is being
	// tried or rolled back.
	Previous string `json:"previous,omitempty"`
	New      string `json:"new,omitempty"`
	// Started is true if the agent has run during the last trial boot. Repeats counts the trial boots after the
	// first.
	Started bool `json:"started,omitempty"`
	Repeats int  `json:"repeats,omitempty"`
	// Failed is true if the trial boot has failed, in which case the whole patch set is rolled back.
	Failed bool `json:"failed,omitempty"`
	// Returns is true if a rollback must first reboot into Previous, and only then removes the kernel New.
	Returns bool `json:"returns,omitempty"`
}

// Begun reports whether the job may have changed the running version. From then on the job must be finished or rolled back, and
// cannot simply be dropped.
func (p *Progress) Begun() bool {
	return p != nil && p.Stage != StageNew && p.Stage != StageStaged
}

// Restart says what must be restarted before an install can continue.
type Restart string

// The ways to restart.
const (
	RestartNone   Restart = ""
	RestartSystem Restart = "system" // the machine; the engine reboots it
	RestartModule Restart = "module" // something that an update module manages; the module restarts it
	RestartAgent  Restart = "agent"  // the agent, which then runs its new binary
)

// Job is one install.
type Job struct {
	Progress
	// Fill writes the payload to w, and fails if it does not match the signed hash. It may be called again after a
	// restart, if the files on disk have changed.
	Fill func(w io.Writer) error
	// Link, if not nil, makes path a hard link to the downloaded payload, and fails if that does not match the signed
	// hash. It reports false if the payload has to be written with Fill instead.
	Link func(path string) (bool, error)
	// Save writes the Progress to the journal.
	Save func(*Progress) error
	// Downloaded, if not nil, is called as soon as staging has all files, even if the context of Run has ended
	// meanwhile. It may be called more than once.
	Downloaded func()
	// Begin, if not nil, is called right before the job first changes the machine, including a repair of the package
	// database. An error stops the install.
	Begin func() error
	// Stop, if not nil, is closed when the agent stops. The job then pauses until the next start, even if the
	// context of Run has already ended for another reason.
	Stop <-chan struct{}
	// BeforeRestart, if not nil, is called right before a reboot or a module's restart. undo is true in a rollback.
	// A StayUpError skips the reboot. A rollback ignores other errors. Otherwise they end Run, so that the
	// next Run continues at this point.
	BeforeRestart func(ctx context.Context, undo bool) error
	// RestartsOutdated, if not nil, is called before the services in Outdated are restarted.
	RestartsOutdated func()
	// NoReboot is true if the agent's configuration forbids patch sets to reboot the machine.
	NoReboot bool
	// RollbackStaysUp, if not nil, says why the machine would defer the reboot of this job's rollback, or returns "".
	RollbackStaysUp func() string
	// WindowOpen reports whether the machine's maintenance window is open now; nil means that it always is.
	WindowOpen func() bool
	// SkipsEmpty is true if a patch set that changes nothing may end early, without becoming the current version. See api.Terms.
	SkipsEmpty bool
	// Confirm, if not nil, checks that a node is reachable, and returns an api.ErrorHealth if the change has cut the
	// machine off. If patient is true, it waits for the end of a network outage. Any other error ends Run, so that
	// the next Run continues at this point.
	Confirm func(ctx context.Context, patient bool) error
	// OnlyNewer refuses a binary of the agent that is older than the running one.
	OnlyNewer bool
	// Afford, if not nil, is called before a patch set downloads its packages, to check that they fit into the data
	// cap.
	Afford patchset.Afford
	// Watch is called with each stage; it may be nil.
	Watch func(Stage)
	Log   hclog.Logger
	// Skipped is the number of repositories that the patch set has left out. Staging sets it.
	Skipped int
	// Out receives the output of scripts and tools.
	Out OutputBuffer

	resumed bool  // an earlier call of Run entered the current stage, for example before a crash
	ahead   bool  // the job only downloads, and installs nothing
	soaks   bool  // the job only checks an installed version
	intact  bool  // this process has verified the new version's files against the signed hash
	refusal error // the error of the last reboot command
}

// Resumed reports whether an earlier call of Engine.Run entered the current stage, for example before a crash.
func (j *Job) Resumed() bool { return j.resumed }

// DownloadsOnly reports whether the job is one of Engine.Prefetch, and installs nothing.
func (j *Job) DownloadsOnly() bool { return j.ahead }

// OutputBuffer keeps the last part of what programs print, in two buffers. The embedded one is appended to the next error, and
// can be reset. All is for the command's log, and is never reset.
type OutputBuffer struct {
	process.Tail
	All process.Tail
}

// Write implements io.Writer.
func (o *OutputBuffer) Write(p []byte) (int, error) {
	if _, err := o.All.Write(p); err != nil {
		return 0, err
	}
	return o.Tail.Write(p)
}

// Add appends text, unless the output has it already.
func (o *OutputBuffer) Add(text string) {
	if !strings.Contains(o.String(), text) {
		_, _ = io.WriteString(o, text) // writing to a Tail never fails
	}
}

// Output returns the end of what scripts, modules and package managers printed.
func (j *Job) Output() string { return j.Out.All.String() }

// countTry counts an attempt in the journal before the caller runs a program that may kill the agent, for example by rebooting.
// It returns an error after MaxTries attempts, to prevent an endless loop.
func (j *Job) countTry() error {
	if j.Tries >= MaxTries {
		return errInterrupted
	}
	j.Tries++
	return j.Save(&j.Progress)
}

// Spec returns the install options of the job's payload, or empty options if it has none.
func (j *Job) Spec() *api.Install {
	if j.New.Install == nil {
		return &api.Install{}
	}
	return j.New.Install
}

// ErrRestart means that the agent must restart to run its newly installed binary. The job continues after the
// restart.
var ErrRestart = errors.New("the agent restarts as its new version")

// StayUpError is the reason why a reboot is skipped. Job.BeforeRestart returns it.
type StayUpError string

// Error implements error.
func (e StayUpError) Error() string { return string(e) }

// RolledBackError means that the install failed, and the previous version was restored.
type RolledBackError struct{ Cause *api.Failure }

// Error implements error.
func (e *RolledBackError) Error() string { return e.Cause.Message }

// Class returns the class of the failure.
func (e *RolledBackError) Class() api.ErrorClass { return e.Cause.Class }

// stepTimeout is the default time limit for one call of a script, tool or module.
const stepTimeout = 10 * time.Minute

// StepTimeout returns the time limit for one call of a script, tool or module.
func (j *Job) StepTimeout() time.Duration {
	if d := j.Spec().StepTimeout; d > 0 {
		return time.Duration(d)
	}
	return stepTimeout
}
