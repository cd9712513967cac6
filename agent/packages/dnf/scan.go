package dnf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"redflag/agent/host/process"
	"redflag/agent/host/system"
	"redflag/agent/packages/rpm"
	"redflag/api"
)

// Manager is dnf on one machine.
type Manager struct {
	*system.System
	rpm.Lister
	rpm.Patcher

	version5 system.Cached[[]int]
}

// New returns the dnf of a machine.
func New(s *system.System) *Manager { return &Manager{System: s, Lister: rpm.Lister{Of: s}} }

const (
	// dnfUpdates is the exit code by which dnf says that there are updates.
	dnfUpdates = 100
	// dnfDeclined is the exit code of dnf after it was told not to change anything.
	dnfDeclined = 1
	// skipDead keeps a repository without lists from hiding the updates of the others.
	skipDead  = "--setopt=*.skip_if_unavailable=1"
	maxConfig = 1 << 20 // bytes
)

// Name implements packages.Program.
func (m *Manager) Name() string { return "dnf" }

// Present implements packages.Program.
func (m *Manager) Present() bool { return m.Program("dnf") != "" }

// Locked looks at the locks of rpm and dnf 5, and at the files into which dnf 4 writes its process id.
func (m *Manager) Locked() *bool {
	held := m.System.Locked("usr/lib/sysimage/rpm/.rpm.lock", "var/lib/rpm/.rpm.lock",
		"var/lib/dnf/system-repo.lock", "usr/lib/sysimage/libdnf5/system-repo.lock") // the last is that of 5.4.0 to 5.4.2.0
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
	if m.ListsDir != "" {
		args = append([]string{"--setopt=cachedir=" + m.ListsDir, "--setopt=system_cachedir=" + m.ListsDir}, args...)
	}
	return slices.Concat([]string{m.Program("dnf"), skipDead}, m.Dnf, args)
}

// folders returns dnf's directories for the lists that m reads.
func (m *Manager) folders(ctx context.Context) rpm.Folders {
	in := m.dialect(ctx).folders
	in.Mirrors = cmp.Or(m.ListsDir, in.Mirrors)
	return in
}

// Updates implements packages.Scanner.
func (m *Manager) Updates(ctx context.Context) ([]api.PackageUpdate, error) {
	updates, err := m.check(ctx)
	if err != nil {
		return updates, err
	}
	all, err := m.check(ctx, m.dialect(ctx).noExcludes...)
	if err != nil {
		return updates, err
	}
	ofOtherVendor := m.ofOtherVendor(ctx)
	updates = rpm.AddKept(updates, all, func(u api.PackageUpdate) api.KeptCause {
		if ofOtherVendor(u) {
			return ""
		}
		return api.KeptHold
	})
	if len(updates) == 0 {
		return nil, m.hasLists(ctx)
	}
	installed, err := rpm.Installed(ctx, m.Program("rpm"))
	if err != nil {
		return updates, err
	}
	advisories, err := m.ask(ctx, nil, slices.Concat(m.dialect(ctx).noExcludes, []string{"--quiet", "updateinfo", "list", "--updates", "--security"})...)
	plan := m.plan(ctx)
	skipped := parseSkipped(plan)
	for i := range updates {
		u := &updates[i]
		u.Installed = installed.Newest(u.Name, u.Arch)
		u.Security = u.Security || hasAdvisory(advisories, u.Name, u.Arch)
		if u.Kept == "" && slices.Contains(skipped, u.Name) {
			u.Kept = api.KeptNeeds
		}
	}
	added := dependencies(plan, slices.ContainsFunc(updates, func(u api.PackageUpdate) bool { return u.Security }))
	// dnf lists a kernel as a new package too.
	return append(updates, slices.DeleteFunc(added, func(u api.PackageUpdate) bool { return installed.Newest(u.Name, u.Arch) != "" })...), err
}

// hasLists returns an error if dnf has repositories but no lists for any of them. dnf skips such
// repositories, and then sees no updates.
func (m *Manager) hasLists(ctx context.Context) error {
	if len(rpm.Repositories(ctx, m.System, m.folders(ctx))) == 0 {
		return nil
	}
	out, err := m.ask(ctx, nil, "--quiet", "repoquery", "--queryformat=%{arch}")
	if err != nil || strings.TrimSpace(out) != "" {
		return err
	}
	return errors.New("dnf has no lists of packages; run on the machine: dnf makecache")
}

// Writable returns an error if this process may not install packages.
func (m *Manager) Writable() error { return rpm.Writable() }

// SelfUpgrades implements packages.Scanner.
func (m *Manager) SelfUpgrades(context.Context) string {
	timers := []string{"dnf-automatic-install.timer"}
	if m.automaticSwitches()["apply_updates"] {
		timers = append(timers, "dnf*-automatic.timer")
	}
	return rpm.EnabledTimer(m.System, timers...)
}

// ofOtherVendor reports whether an update comes from another vendor than the installed package, as those do
// that one repository excludes in favour of another.
func (m *Manager) ofOtherVendor(ctx context.Context) func(api.PackageUpdate) bool {
	installed := sync.OnceValue(func() string {
		out, _ := process.Ask(ctx, process.Question{Argv: []string{m.Program("rpm"), "--query", "--all", `--queryformat=%{NAME} %|VENDOR?{%{VENDOR}}|\n`}})
		return "\n" + out // without an answer the update counts
	})
	offered := sync.OnceValue(func() string {
		out, _ := m.ask(ctx, nil, slices.Concat(m.dialect(ctx).noExcludes, []string{"--quiet", "repoquery", "--upgrades", "--queryformat=%{name}-%{evr} %{vendor}\n"})...)
		return "\n" + out
	})
	vendor := func(text, key string) string {
		_, rest, _ := strings.Cut(text, "\n"+key+" ")
		rest, _, _ = strings.Cut(rest, "\n")
		return strings.TrimSuffix(rest, "(none)")
	}
	return func(u api.PackageUpdate) bool {
		have := vendor(installed(), u.Name)
		if have == "" {
			return false
		}
		other := vendor(offered(), u.Name+"-"+u.Candidate)
		return other != "" && other != have
	}
}

// plan returns the table of what an upgrade of everything would do, or "". dnf tells it to root only,
// and dnf 4 to nobody while another dnf works.
func (m *Manager) plan(ctx context.Context) string {
	out, _ := m.ask(ctx, []int{dnfDeclined}, planUpgrade...)
	return out
}

// planUpgrade are the arguments by which dnf prints the table of an upgrade, and changes nothing.
var planUpgrade = []string{"--assumeno", "--setopt=exit_on_lock=1", "--setopt=best=0", "upgrade"}

// Simulate implements packages.Scanner. It finds no changes where plan has no table.
func (m *Manager) Simulate(ctx context.Context, updates []api.PackageChange) ([]api.PackageChange, error) {
	args := slices.Clone(planUpgrade)
	for _, u := range updates {
		args = append(args, rpm.Spec(u))
	}
	out, err := m.ask(ctx, []int{dnfDeclined}, args...)
	return parseTable(out), err
}

// dependencies returns the packages that a plan needs and that are not installed. If one of
// the updates is a security update, that may need them, so they count as such too.
func dependencies(plan string, security bool) []api.PackageUpdate {
	var found []api.PackageUpdate
	for _, c := range parseTable(plan) {
		if c.Installed == "" {
			found = append(found, api.PackageUpdate{Name: c.Name, Arch: c.Arch, Candidate: c.Version, Auto: true, Security: security})
		}
	}
	return found
}

// hasAdvisory reports whether the package is in the list of advisories that the machine lacks: a later
// version contains the fix. dnf 4 and 5 have NAME-VERSION-RELEASE.ARCH in different columns.
func hasAdvisory(list, name, arch string) bool {
	for word := range strings.FieldsSeq(list) {
		found, ok := strings.CutSuffix(word, "."+arch)
		for range 2 { // strip the release and the version
			found = found[:max(0, strings.LastIndexByte(found, '-'))]
		}
		if ok && found == name {
			return true
		}
	}
	return false
}

// noRepositories matches how dnf 4 and dnf 5 refuse a call on a machine without any.
var noRepositories = regexp.MustCompile(`no enabled repositories|No matching repositories for \*`)

func (m *Manager) check(ctx context.Context, options ...string) ([]api.PackageUpdate, error) {
	args := slices.Concat(options, []string{"--quiet", "check-update"})
	out, err := m.ask(ctx, []int{dnfUpdates}, args...)
	if err != nil && noRepositories.MatchString(err.Error()) { // Lists shows that
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	updates, err := parseDnf(strings.NewReader(out))
	if len(updates) == 0 && strings.TrimSpace(out) != "" && !strings.Contains(out, "Obsoleting") {
		if _, err := m.ask(ctx, nil, args...); err != nil { // the exit code tells updates from a plugin's remarks
			return nil, fmt.Errorf("dnf has updates, but their list cannot be read: %.100q", out)
		}
	}
	return updates, err
}

// Indexes names the mirrors of repositories that have a metalink or a mirrorlist.
func (m *Manager) Indexes(ctx context.Context) ([]api.PackageIndex, error) {
	return rpm.Sources(ctx, m.System, m.folders(ctx)), nil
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
			Name: fields[0][:dot], Candidate: fields[1], Arch: fields[0][dot+1:], Vendor: fields[2],
			Security: strings.Contains(strings.ToLower(fields[2]), "security"),
		})
	})
	return out, err
}
