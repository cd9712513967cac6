// Package packages deals with the packages of the operating system, whatever package
// manager the machine has.
//
// It owns the list of package managers and what all of them have in common. Each manager
// is a package below this one that implements the roles of Manager; nothing else in the agent may know
// which one the machine has. Package managers keep their own sources, keys and settings: this
// package must never install what the machine's manager has not verified.
package packages

import (
	"context"
	"io"
	"time"

	"redflag/agent/host/system"
	"redflag/agent/packages/apt"
	"redflag/agent/packages/dnf"
	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/lists"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/agent/packages/zypper"
	"redflag/api"
)

// managers returns all package managers. A machine uses the first one that is present.
func managers(s *system.System) []*Manager { return []*Manager{Apt(s), Dnf(s), Zypper(s)} }

// Apt returns apt on a system.
func Apt(s *system.System) *Manager {
	m := apt.New(s)
	return &Manager{Program: m, Lister: m, Scanner: m, Fetcher: m, Patcher: m, Holder: m}
}

// Dnf returns dnf on a system.
func Dnf(s *system.System) *Manager {
	m := dnf.New(s)
	return &Manager{Program: m, Lister: m, Scanner: m, Fetcher: m, Patcher: m, Holder: m}
}

// Zypper returns zypper on a system.
func Zypper(s *system.System) *Manager {
	m := zypper.New(s)
	return &Manager{Program: m, Lister: m, Scanner: m, Fetcher: m, Patcher: m, Holder: m}
}

// Manager is a package manager, with one field for each of its roles. TestPackageManagers in e2e defines what every
// manager must do.
type Manager struct {
	Program
	Lister
	Scanner
	Fetcher
	Patcher
	Holder
}

// Program describes a package manager as a program on the machine.
type Program interface {
	// Name is the name that people know it by.
	Name() string
	// Present reports whether the machine has this package manager.
	Present() bool
	// Locked reports whether another program is changing packages, or nil if unknown.
	Locked() *bool
}

// Scanner finds out what the machine lacks. It changes nothing, does not wait long for a lock, and fetches
// nothing.
type Scanner interface {
	// Lists describes the machine's lists of each enabled source.
	Lists(ctx context.Context) ([]lists.Source, error)
	// Updates lists what the manager would upgrade, according to these lists, and what it keeps back. It names
	// the source of each as lists.Judge needs it.
	Updates(ctx context.Context) ([]api.PackageUpdate, error)
	// Simulate returns all that the manager would change to install some of these updates.
	Simulate(ctx context.Context, updates []api.PackageChange) ([]api.PackageChange, error)
	// Indexes returns the indexes of the machine's package sources.
	Indexes(ctx context.Context) ([]api.PackageIndex, error)
	// SelfUpgrades names the mechanism that installs updates without approval, or "" if there is none.
	SelfUpgrades(ctx context.Context) string
	// RebootReason says why replaced packages need a reboot, "" if they need none, and nil if
	// that is not known.
	RebootReason(ctx context.Context) *string
}

// Fetcher makes the manager fetch packages through the agent.
type Fetcher interface {
	// Enable makes the manager start the given redflag binary, which gets files from the agent
	// at socket. It is idempotent.
	Enable(binary, socket string) error
	// Disable undoes Enable, and reports whether there was something to undo.
	Disable() (bool, error)
	// Refresh fetches the lists of all sources into the system's ListsDir, and leaves the machine's own alone.
	// Only the small signed indexes, and what the agent cannot get, come straight from the sources.
	Refresh(ctx context.Context, binary, socket string) error
}

// Plugin is a manager whose plugin starts a hidden redflag command.
type Plugin interface {
	Program
	// PluginCommand returns the name of the hidden command.
	PluginCommand() string
	// RunPlugin runs the hidden command. It gets files from the agent at socket; in and out are
	// connected to the manager.
	RunPlugin(ctx context.Context, socket string, in io.Reader, out io.Writer) error
}

// Plugins returns the managers that have a plugin, whether or not this machine has them.
func Plugins() (all []Plugin) {
	for _, m := range managers(&system.System{}) {
		if plugin, ok := m.Fetcher.(Plugin); ok {
			all = append(all, plugin)
		}
	}
	return append(all, dnf.Action{Manager: dnf.New(&system.System{})})
}

// Patcher installs patch sets.
type Patcher interface {
	// Prepare fetches the indexes and packages that the machine needs, and returns what Command
	// will change, always within the set. Updates that need more are left out. Prepare changes nothing except
	// to finish half-installed packages, and can be repeated. Errors of the class network mean
	// that files could not be fetched. out receives the manager's output.
	Prepare(ctx context.Context, job *patchset.Job, out io.Writer) (*patchset.Plan, error)
	// Command returns the manager's command that installs what Prepare has fetched. The command needs
	// no network. It is empty if there is nothing to install.
	Command(job *patchset.Job, scriptTime time.Duration) (transaction.Command, error)
	// Observe compares the machine with what Prepare has planned.
	Observe(ctx context.Context, job *patchset.Job) (*api.PatchResult, error)
	// Unfinished returns the half-installed packages: those whose install has failed or was cut short, and
	// those that only wait to be configured.
	Unfinished(ctx context.Context) (broken, waiting []api.PackageChange, err error)
	// Finish returns the manager's command that finishes half-installed packages. The command is
	// empty for a manager that never leaves packages half-installed.
	Finish(scriptTime time.Duration) transaction.Command
	// Remove returns the manager's command that removes these packages and no others.
	Remove(packages []api.PackageChange, scriptTime time.Duration) transaction.Command
	// Cause derives the class of a failure and a one-line reason from the manager's output. The reason
	// is empty if the output gives none.
	Cause(output string) (class api.ErrorClass, reason string)
	// Blame returns the packages that have failed in a run of Command, according to its whole output, and notes them for
	// Observe. A package can have failed although the command has succeeded.
	Blame(ctx context.Context, job *patchset.Job, output string, succeeded bool) ([]patchset.Fault, error)
}

// Upgrader is a Patcher that also installs release upgrades. Its methods follow Prepare in this order, and can be repeated.
type Upgrader interface {
	// ConfirmUpgrade returns nil if the machine is still ready, the plan still holds, and all its files would
	// survive a power cut. It changes nothing.
	ConfirmUpgrade(ctx context.Context, job *patchset.Job) error
	// SwitchSources writes the job's FirstPlan, and changes the machine's own sources. Command is next.
	SwitchSources(ctx context.Context, job *patchset.Job) error
	// HandOverLists gives the machine the job's lists of the new sources, so that a scan needs no second download.
	HandOverLists(ctx context.Context, job *patchset.Job) error
}

var _ Upgrader = (*apt.Manager)(nil)

// DpkgUser is a Patcher that installs with dpkg.
type DpkgUser interface {
	Database() dpkg.Database
	// Fetched returns the files of the packages that Prepare has downloaded.
	Fetched(job *patchset.Job) []string
}
