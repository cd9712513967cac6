package packages

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"redflag/agent/host/system"
	"redflag/agent/packages/apt"
	"redflag/agent/packages/lists"
	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/wire/waits"
)

// Machine is a machine with its package managers. It is safe for concurrent use.
type Machine struct {
	*system.System

	managers   []*Manager
	own        *Machine              // reads the agent's own lists; nil if it keeps none
	refreshing chan struct{}         // has an element during a refresh
	reboot     system.Cached[string] // why replaced packages need a reboot
	kernel     system.Cached[string] // how the package of the running kernel has changed
	ownsKernel atomic.Bool           // the running kernel has been seen among the installed ones

	risks  system.Cached[[]string] // of a boot
	broken system.Cached[bool]     // whether dpkg has half-installed packages

	search excludedSearch
}

// Of returns the machine with its package managers.
func Of(s *system.System) *Machine { return With(s, managers(s)...) }

// Guest returns this machine for an agent that only looks at it, even as root. apt writes its cache and its
// log to dir, and the other package managers to the directory for temporary files.
func Guest(dir string) *Machine {
	return Of(&system.System{Untouched: true, Apt: apt.WritingTo(dir)})
}

// With returns the machine with the given package managers.
func With(s *system.System, managers ...*Manager) *Machine {
	return &Machine{System: s, managers: managers}
}

// Manager returns the machine's package manager, or nil if the machine has no supported one.
func (m *Machine) Manager() *Manager {
	for _, manager := range m.managers {
		if manager.Present() {
			return manager
		}
	}
	return nil
}

// Patcher returns the part of the machine's package manager that installs patch sets, or nil if the machine has no
// supported one.
func (m *Machine) Patcher() Patcher {
	if manager := m.Manager(); manager != nil {
		return manager.Patcher
	}
	return nil
}

// Names returns the names of all supported package managers.
func (m *Machine) Names() (names []string) {
	for _, manager := range m.managers {
		names = append(names, manager.Name())
	}
	return names
}

// Scan says what the machine is, what is outdated on it, and what has to restart. It changes
// nothing, does not wait long for a lock, and fetches nothing: it knows what the machine's last refresh of
// its lists knew. All updates of securitySources count as security updates.
func (m *Machine) Scan(ctx context.Context, securitySources ...string) *api.Inventory {
	inv := &api.Inventory{At: time.Now().UTC(), OS: m.Facts()}
	inv.Services, inv.ServicesUnknown = m.OutdatedServices()
	inv.Images, inv.ImagesUnknown = m.Images(ctx)
	inv.SelfUpgrades = strings.Join(m.Updaters(ctx), ", ")
	if why := m.rebootReason(ctx); why != nil {
		inv.Reboot = *why
	}
	if manager := m.Manager(); manager != nil {
		defer m.holdCache()()
		var err error
		manager = m.withNewerLists(ctx, manager)
		sources, listsErr := m.sourcesOf(ctx, manager) // first, because lists that are refreshed meanwhile must not vouch for this scan
		inv.Manager = manager.Name()
		if inv.Updates, err = manager.Updates(ctx); err != nil {
			inv.SetProblem(secreturl.Error(err))
		}
		if inv.Indexes, err = manager.Indexes(ctx); err != nil && inv.Problem == "" {
			inv.SetProblem(secreturl.Error(err))
		}
		inv.Sources = hosts(inv.Indexes, sources)
		lists.Judge(inv.Updates, sources, securitySources)
		if listsErr == nil {
			inv.SourceStatus = lists.Status(sources, inv.At)
			inv.Refreshed, inv.Blind = lists.Oldest(sources), m.blind(sources, inv.At)
		} else if inv.Problem == "" {
			inv.SetProblem(secreturl.Error(listsErr))
		}
		if installed, err := manager.Packages(ctx); err == nil { // without a fingerprint, machines are told apart by their updates
			inv.Fingerprint = api.NewPackageLines(installed).Digest()[:16]
		}
	}
	for _, u := range inv.Updates {
		if u.New() {
			continue
		}
		inv.Pending++
		if u.Security {
			inv.Security++
		}
	}
	return inv.Trim()
}

// Updaters names the programs that install updates without approval.
func (m *Machine) Updaters(ctx context.Context) (names []string) {
	if manager := m.Manager(); manager != nil {
		if name := manager.SelfUpgrades(ctx); name != "" {
			names = append(names, name)
		}
	}
	if m.SnapsUpdate() {
		names = append(names, waits.Snapd)
	}
	return names
}

// hosts returns the hosts of indexes, and of sources that have no lists yet, sorted. The agent fetches such lists only once
// an operator has allowed their host.
func hosts(indexes []api.PackageIndex, sources []lists.Source) []string {
	var out []string
	for _, i := range indexes {
		if u, err := url.Parse(i.URL); err == nil {
			out = append(out, api.OriginOf(u))
		}
	}
	for _, s := range sources {
		if !s.Checked.IsZero() || len(s.URLs) == 0 {
			continue
		}
		u, err := url.Parse(s.URLs[0])
		if err == nil && (u.Scheme == "http" || u.Scheme == "https") {
			out = append(out, api.OriginOf(u))
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// PackageLocked reports whether another program holds the lock of a package manager. It
// takes no lock itself. It returns nil if there is no lock to check.
func (m *Machine) PackageLocked() *bool {
	var known *bool
	for _, manager := range m.managers {
		if held := manager.Locked(); held != nil && (known == nil || *held) {
			known = held
		}
	}
	return known
}
