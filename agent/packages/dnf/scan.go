package dnf

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/agent/packages/rpm"
	"redflag/agent/process"
	"redflag/agent/system"
	"redflag/api"
	"redflag/internal/durable"
)

// Manager is dnf on one machine.
type Manager struct {
	*system.System
	rpm.Lister
	rpm.Patcher
}

// New returns the dnf of a machine.
func New(s *system.System) *Manager { return &Manager{System: s, Lister: rpm.Lister{Of: s}} }

// folders lists dnf's directories.
var folders = rpm.Folders{
	Repos:   []string{"etc/yum.repos.d", "etc/distro.repos.d"},
	Vars:    []string{"etc/yum/vars", "etc/dnf/vars"},
	Mirrors: "var/cache/dnf",
}

const (
	// dnfUpdates is the exit code by which dnf says that there are updates.
	dnfUpdates = 100
	// dnfDeclined is the exit code of dnf after it was told not to change anything.
	dnfDeclined = 1
	// skipDead keeps a repository without lists from hiding the updates of the others.
	skipDead  = "--setopt=*.skip_if_unavailable=1"
	maxConfig = 1 << 20 // bytes
)

// Name implements packages.Manager.
func (m *Manager) Name() string { return "dnf" }

// Present implements packages.Manager.
func (m *Manager) Present() bool { return m.Program("dnf") != "" }

// Refreshed implements packages.Scanner.
func (m *Manager) Refreshed() time.Time {
	return m.Changed("var/cache/dnf/last_makecache", "var/cache/dnf")
}

// Locked looks at rpm's locks, and at the files into which dnf writes its process id.
func (m *Manager) Locked() *bool {
	held := m.System.Locked("usr/lib/sysimage/rpm/.rpm.lock", "var/lib/rpm/.rpm.lock")
	for _, pattern := range []string{"var/cache/dnf/*_lock.pid", "var/lib/dnf/*_lock.pid", "run/dnf/*_lock.pid"} {
		files, err := filepath.Glob(m.Path(pattern))
		if err != nil {
			continue
		}
		for _, f := range files {
			rel, err := filepath.Rel(m.Path(), f)
			if err != nil {
				continue
			}
			text, _ := m.Fact(rel)
			if pid, err := strconv.Atoi(text); err == nil && pid > 0 && m.Exists("proc/"+strconv.Itoa(pid)) {
				return new(true)
			}
		}
	}
	return held
}

func (m *Manager) call(args ...string) []string {
	return append(append([]string{m.Program("dnf"), skipDead}, m.Dnf...), args...)
}

// Updates implements packages.Scanner.
func (m *Manager) Updates(ctx context.Context) ([]api.PackageUpdate, error) {
	updates, err := m.check(ctx)
	if err != nil {
		return updates, err
	}
	if len(updates) == 0 {
		return nil, m.hasLists(ctx)
	}
	installed, err := rpm.Installed(ctx, m.Program("rpm"))
	if err != nil {
		return updates, err
	}
	advisories, err := process.Ask(ctx, process.Question{Argv: m.call("--quiet", "--cacheonly", "--color=never", "updateinfo", "list", "--updates", "--security")})
	for i := range updates {
		u := &updates[i]
		u.Installed = installed.Newest(u.Name, u.Arch)
		u.Security = u.Security || hasAdvisory(advisories, u.Name, u.Arch)
	}
	added := m.dependencies(ctx, slices.ContainsFunc(updates, func(u api.PackageUpdate) bool { return u.Security }))
	// dnf lists a kernel as a new package too.
	return append(updates, slices.DeleteFunc(added, func(u api.PackageUpdate) bool { return installed.Newest(u.Name, u.Arch) != "" })...), err
}

// hasLists returns an error if dnf has repositories but no lists for any of them. dnf skips such
// repositories, and then sees no updates.
func (m *Manager) hasLists(ctx context.Context) error {
	if len(rpm.Repositories(ctx, m.System, folders)) == 0 {
		return nil
	}
	out, err := process.Ask(ctx, process.Question{Argv: m.call("--quiet", "--cacheonly", "repoquery", "--queryformat=%{arch}")})
	if err != nil || strings.TrimSpace(out) != "" {
		return err
	}
	return errors.New("dnf has no lists of packages; run on the machine: dnf makecache")
}

// SelfUpgrades implements packages.Scanner.
func (m *Manager) SelfUpgrades(context.Context) string {
	timers := []string{"dnf-automatic-install.timer"}
	if config, _ := durable.ReadFile(m.Path("etc/dnf/automatic.conf"), maxConfig); appliesUpdates.Match(config) {
		timers = append(timers, "dnf*-automatic.timer")
	}
	return rpm.EnabledTimer(m.System, timers...)
}

var appliesUpdates = regexp.MustCompile(`(?im)^apply_updates\s*=\s*(yes|true|on|1)`)

// dependencies returns the packages that the updates need and that are not installed. If one of
// the updates is a security update, that may need them, so they count as such too. dnf tells
// them to root only, and to nobody while another dnf works.
func (m *Manager) dependencies(ctx context.Context, security bool) []api.PackageUpdate {
	out, err := process.Ask(ctx, process.Question{Argv: m.call("--cacheonly", "--color=never", "--assumeno", "--setopt=exit_on_lock=1", "upgrade"), Codes: []int{dnfDeclined}})
	if err != nil {
		return nil
	}
	var found []api.PackageUpdate
	for _, c := range parseTable(out) {
		if c.Installed == "" {
			found = append(found, api.PackageUpdate{Name: c.Name, Arch: c.Arch, Candidate: c.Version, Auto: true, Security: security})
		}
	}
	return found
}

// hasAdvisory reports whether the package is in the list of advisories that the machine lacks: a later
// version contains the fix. The lines of the list end with NAME-VERSION-RELEASE.ARCH.
func hasAdvisory(list, name, arch string) bool {
	for line := range strings.Lines(list) {
		f := strings.Fields(line)
		if len(f) == 0 {
			continue
		}
		found, ok := strings.CutSuffix(f[len(f)-1], "."+arch)
		for range 2 { // strip the release and the version
			found = found[:max(0, strings.LastIndexByte(found, '-'))]
		}
		if ok && found == name {
			return true
		}
	}
	return false
}

func (m *Manager) check(ctx context.Context) ([]api.PackageUpdate, error) {
	out, err := process.Ask(ctx, process.Question{Argv: m.call("--quiet", "--cacheonly", "--color=never", "check-update"), Codes: []int{dnfUpdates}})
	if err != nil {
		return nil, err
	}
	return parseDnf(strings.NewReader(out))
}

// Indexes names the mirrors of repositories that have a metalink or a mirrorlist.
func (m *Manager) Indexes(ctx context.Context) ([]api.PackageIndex, error) {
	var out []api.PackageIndex
	for _, source := range rpm.Sources(ctx, m.System, folders) {
		if address := system.PublicURL(source); address != "" {
			out = append(out, api.PackageIndex{URL: address})
		}
	}
	return out, nil
}

// parseDnf reads check-update, whose lines of interest are
//
//	NAME.ARCH CANDIDATE REPOSITORY
//
// up to the list of what is obsolete.
func parseDnf(r io.Reader) ([]api.PackageUpdate, error) {
	var out []api.PackageUpdate
	finished, wrapped := false, ""
	err := process.Lines(r, func(line string) {
		if strings.HasPrefix(line, "Obsoleting") {
			finished = true
		}
		if strings.HasPrefix(line, " ") { // dnf wraps the line of a long name
			line = wrapped + line
		}
		wrapped = line
		fields := strings.Fields(line)
		if finished || len(fields) != 3 {
			return
		}
		dot := strings.LastIndexByte(fields[0], '.')
		if dot <= 0 || !api.ValidPackage(fields[0][:dot]) || !api.ValidPackageVersion(fields[1]) || fields[1][0] > '9' {
			return
		}
		out = append(out, api.PackageUpdate{
			Name: fields[0][:dot], Candidate: fields[1], Arch: fields[0][dot+1:],
			Security: strings.Contains(strings.ToLower(fields[2]), "security"),
		})
	})
	return out, err
}
