package apt

import (
	"context"
	"io"
	"maps"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/host/system"
	"redflag/agent/packages/dpkg"
	"redflag/api"
)

// Manager is apt on one machine.
type Manager struct {
	*system.System

	more   []string // further options of a scan
	memory *memoryCache
}

// New returns the apt of a machine.
func New(s *system.System) *Manager { return &Manager{System: s, memory: &memoryCache{}} }

// Locks that apt and dpkg hold while they change something.
const (
	aptListsLock    = "var/lib/apt/lists/lock"
	aptArchivesLock = "var/cache/apt/archives/lock"
)

// Name implements packages.Program.
func (m *Manager) Name() string { return "apt" }

// Present implements packages.Program.
func (m *Manager) Present() bool { return m.Program("apt-get") != "" }

// SelfUpgrades implements packages.Scanner.
func (m *Manager) SelfUpgrades(ctx context.Context) string {
	if m.Program("unattended-upgrade") == "" {
		return ""
	}
	text, err := process.Ask(ctx, process.Question{
		Argv: slices.Concat([]string{m.Program("apt-config")}, m.Apt, []string{"shell", "ON", "APT::Periodic::Enable", "DAYS", "APT::Periodic::Unattended-Upgrade"}),
	})
	if err != nil || !strings.Contains(text, "DAYS=") || strings.Contains(text, "='0'") {
		return ""
	}
	return "unattended-upgrades"
}

// Locked implements packages.Program.
func (m *Manager) Locked() *bool {
	return m.System.Locked("var/lib/dpkg/lock-frontend", "var/lib/dpkg/lock", aptListsLock, aptArchivesLock)
}

// call returns the arguments of apt-get.
func (m *Manager) call(args ...string) []string {
	return append(append([]string{m.Program("apt-get")}, m.options()...), args...)
}

func (m *Manager) database() dpkg.Database {
	if m.Dpkg == nil && m.Root != "" {
		return dpkg.Database{Args: []string{"--admindir=" + m.Path("var/lib/dpkg")}}
	}
	return dpkg.Database{Args: m.Dpkg}
}

// distUpgrade are the arguments by which apt-get says what an upgrade of everything would
// change. Packages on hold are included, because they are as outdated as the others.
func (m *Manager) distUpgrade(args ...string) []string {
	return append(m.call("--ignore-hold", "-o", "Debug::NoLocking=true"), append(args, "dist-upgrade")...)
}

// Updates implements packages.Scanner.
func (m *Manager) Updates(ctx context.Context) ([]api.PackageUpdate, error) {
	out, _, err := simulate(ctx, m.distUpgrade())
	if err != nil {
		return m.offered(ctx, err)
	}
	updates, err := parseApt(strings.NewReader(out))
	if err != nil {
		return updates, err
	}
	files := map[aptVersion]aptFile{}
	if len(updates) > 0 {
		if files, err = m.files(ctx); err != nil {
			return updates, err
		}
	}
	offers, err := m.readOffers(ctx)
	if err != nil {
		return updates, err
	}
	kept := offers.keptBack(updates)
	updates = append(updates, kept...)
	offers.markSecurity(updates)
	maps.Copy(files, m.locate(ctx, kept))
	hidden, ofHidden, err := m.hidden(ctx, offers, updates)
	if err != nil {
		return updates, err
	}
	if updates = append(updates, hidden...); len(updates) == 0 {
		return nil, m.hasLists(ctx)
	}
	maps.Copy(files, ofHidden)
	auto, err := m.automatic(ctx)
	if err != nil {
		return updates, err
	}
	held, err := m.database().Held(ctx)
	for i := range updates {
		u := &updates[i]
		file := files[aptVersion{u.Name, u.Arch, u.Candidate}]
		u.URL, u.SHA256, u.Size = file.URL, file.SHA256, file.Size
		if slices.Contains(held, u.Name) {
			u.Held, u.Kept = true, api.KeptHold
		}
		u.Auto = u.New() || auto[u.Name] || auto[u.Name+":"+u.Arch]
	}
	return updates, err
}

// Simulate implements packages.Scanner.
func (m *Manager) Simulate(ctx context.Context, updates []api.PackageChange) ([]api.PackageChange, error) {
	// By default apt also upgrades the other packages of an update's source, although the update does not need them.
	argv := m.call("install", "--ignore-hold", "--no-install-recommends", "-o", "APT::Get::Upgrade-By-Source-Package=false")
	for _, u := range updates {
		argv = append(argv, u.Name+":"+u.Arch+"="+u.Version)
	}
	plan, _, err := simulate(ctx, argv)
	return changesIn(plan), err
}

// automatic returns the packages that were installed because another one needs them. Those of
// another architecture than the machine's are in the form NAME:ARCH.
func (m *Manager) automatic(ctx context.Context) (map[string]bool, error) {
	program := m.Program("apt-mark")
	if program == "" {
		return nil, nil
	}
	out, err := process.Ask(ctx, process.Question{Argv: append(append([]string{program}, m.options()...), "showauto")})
	auto := map[string]bool{}
	for name := range strings.FieldsSeq(out) {
		auto[name] = true
	}
	return auto, err
}

// parseApt reads the updates in a simulated upgrade. A package without an installed version is a new
// dependency of another package.
func parseApt(r io.Reader) ([]api.PackageUpdate, error) {
	var out []api.PackageUpdate
	err := process.Lines(r, func(line string) {
		c, origin, ok := parseChange(line)
		if !ok || !api.ValidPackage(c.Name) || (c.Installed != "" && !api.ValidPackageVersion(c.Installed)) || !api.ValidPackageVersion(c.Version) {
			return
		}
		if !api.ValidPackage(c.Arch) {
			c.Arch = ""
		}
		out = append(out, api.PackageUpdate{
			Name: c.Name, Installed: c.Installed, Candidate: c.Version, Arch: c.Arch,
			Security: strings.Contains(strings.ToLower(origin), "security"),
		})
	})
	return out, err
}
