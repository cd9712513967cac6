// Package packages deals with the packages of the operating system, whatever package
// manager the machine has.
//
// It owns the list of package managers and what all of them have in common. Each manager
// is a package below this one that implements Manager; nothing else in the agent may know
// which one the machine has. Package managers keep their own sources, keys and settings: this
// package must never install what the machine's manager has not verified.
package packages

import (
	"context"
	"io"
	"time"

	"redflag/agent/packages/apt"
	"redflag/agent/packages/dnf"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/agent/packages/zypper"
	"redflag/agent/system"
	"redflag/api"
)

// managers returns all package managers. The first one that a machine has counts.
func managers(s *system.System) []Manager {
	return []Manager{
		apt.New(s),
		dnf.New(s),
		zypper.New(s),
	}
}

// Manager is a package manager. TestPackageManagers in e2e has what every one of them must do.
type Manager interface {
	// Name is the name that people know it by.
	Name() string
	// Present reports whether the machine has it.
	Present() bool
	// Locked reports whether another program changes packages, nil if that is not known.
	Locked() *bool

	Lister
	Scanner
	Fetcher
	Patcher
}

// Scanner finds out what the machine lacks. It changes nothing, waits for no lock and fetches
// nothing.
type Scanner interface {
	// Refreshed is when the machine last fetched the lists of its sources.
	Refreshed() time.Time
	// Updates lists what the manager would upgrade, by the lists that the machine has.
	Updates(ctx context.Context) ([]api.PackageUpdate, error)
	// Indexes returns the indexes of the machine's package sources.
	Indexes(ctx context.Context) ([]api.PackageIndex, error)
	// SelfUpgrades names what installs updates without an approval, "" for nothing.
	SelfUpgrades(ctx context.Context) string
	// RebootReason says why replaced packages need a reboot, "" if they need none, and nil if
	// that is not known.
	RebootReason(ctx context.Context) *string
}

// Fetcher makes the manager fetch packages by the agent.
type Fetcher interface {
	// Enable has the manager start the given binary of redflag, which gets files from the agent
	// with this socket. It can be repeated.
	Enable(binary, socket string) error
	// Disable undoes Enable, and reports whether there was something to undo.
	Disable() (bool, error)
}

// Plugin is a manager whose plugin starts a hidden command of redflag.
type Plugin interface {
	Manager
	// PluginCommand is the name of that command.
	PluginCommand() string
	// RunPlugin does its work. It gets files from the agent with this socket; in and out are
	// connected to the manager.
	RunPlugin(ctx context.Context, socket string, in io.Reader, out io.Writer) error
}

// Plugins returns the managers that have a plugin, whether or not this machine has them.
func Plugins() (all []Plugin) {
	for _, m := range managers(&system.System{}) {
		if plugin, ok := m.(Plugin); ok {
			all = append(all, plugin)
		}
	}
	return all
}

// Patcher installs patch sets.
type Patcher interface {
	// Prepare fetches the indexes and packages that the machine needs, and returns what Command
	// will change: nothing that the set does not have. What needs more is left out. Prepare only
	// finishes what was installed half-way, and can be repeated. Errors of the class network mean
	// that files could not be fetched. out gets what the manager prints.
	Prepare(ctx context.Context, job *patchset.Job, out io.Writer) (*patchset.Plan, error)
	// Command returns the call of the manager that installs what Prepare has fetched. It needs
	// no network. It is empty if there is nothing to install.
	Command(job *patchset.Job, scriptTime time.Duration) (transaction.Command, error)
	// Observe compares the machine with what Prepare has planned.
	Observe(ctx context.Context, job *patchset.Job) (*api.PatchResult, error)
	// Unfinished returns the packages that are installed half-way.
	Unfinished(ctx context.Context) ([]api.PackageChange, error)
	// Finish returns the call of the manager that finishes what is installed half-way. It is
	// empty for a manager that leaves nothing so.
	Finish(scriptTime time.Duration) transaction.Command
	// Remove returns the call of the manager that removes these packages and no others.
	Remove(packages []api.PackageChange, scriptTime time.Duration) transaction.Command
	// Cause returns the class of a failure and its reason in one line, by the output of the
	// manager, or an empty reason if that does not say it.
	Cause(output string) (class api.ErrorClass, reason string)
}
