package zypper

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/host/system"
	"redflag/agent/packages/lists"
	"redflag/agent/packages/rpm"
	"redflag/api"
	"redflag/internal/distro/sources/repomd"
)

// Manager is zypper on one machine.
type Manager struct {
	*system.System
	rpm.Lister
	rpm.Patcher
}

// New returns the zypper of a machine.
func New(s *system.System) *Manager { return &Manager{System: s, Lister: rpm.Lister{Of: s}} }

// folders lists zypper's directories.
var folders = rpm.Folders{Repos: []string{"etc/zypp/repos.d"}, Vars: []string{"etc/zypp/vars.d"}}

// Exit codes of zypper that are not failures.
const (
	rebootNeeded      = 102
	restartNeeded     = 103 // zypper itself needs a restart
	skippedRepository = 106 // the answer covers the remaining repositories
)

// Name implements packages.Program.
func (m *Manager) Name() string { return "zypper" }

// Present implements packages.Program.
func (m *Manager) Present() bool { return m.Program("zypper") != "" }

// Locked looks at rpm's locks, and at the file into which zypper writes its process ID.
func (m *Manager) Locked() *bool {
	text, _ := m.Fact("run/zypp.pid")
	if pid, err := strconv.Atoi(text); err == nil && pid > 0 && m.Exists("proc/"+text) {
		return new(true)
	}
	return m.System.Locked("usr/lib/sysimage/rpm/.rpm.lock", "var/lib/rpm/.rpm.lock")
}

// Lists implements packages.Scanner.
func (m *Manager) Lists(ctx context.Context) (all []lists.Source, err error) {
	for _, r := range rpm.Repositories(ctx, m.System, folders) {
		stamp, solv := m.cached("raw", r.ID, repomd.IndexPath), m.cached("solv", r.ID, "solv")
		if !exists(stamp) || !exists(solv) { // a directory of packages has no index
			stamp = solv
		}
		all = append(all, r.Lists(stamp))
	}
	return all, nil
}

// cached returns a path in the cache with the lists that m reads.
func (m *Manager) cached(elem ...string) string {
	return filepath.Join(append([]string{cmp.Or(m.ListsDir, m.Path(cacheDir))}, elem...)...)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (m *Manager) call(args ...string) []string {
	if m.ListsDir != "" {
		args = append([]string{"--cache-dir", m.ListsDir}, args...)
	}
	return append([]string{m.Program("zypper"), "--non-interactive"}, args...)
}

// briefWait keeps a scan from failing because another zypper, often the agent's own, has the lock for a moment.
const briefWait = "ZYPP_LOCK_TIMEOUT=30"

// queryEnv lets zypper answer without its lock if the agent cannot write that.
func (m *Manager) queryEnv() []string {
	if rpm.Confined(m.System) {
		return []string{"ZYPP_READONLY_HACK=1"}
	}
	return nil
}

// ask runs a zypper query against the lists of packages that zypper already has. codes are
// additional exit codes that count as success.
func (m *Manager) ask(ctx context.Context, codes []int, args ...string) (*answer, error) {
	options, remove, err := m.scratch()
	if err != nil {
		return nil, err
	}
	defer remove()
	argv := m.call(slices.Concat(options, []string{"--no-refresh", "--xmlout"}, args)...)
	text, err := process.Ask(ctx, process.Question{Argv: argv, Env: append(m.queryEnv(), briefWait), Codes: append(codes, skippedRepository)})
	if err != nil {
		return nil, err
	}
	// Lists shows the repositories without lists. Any other that is skipped would hide its updates unnoticed.
	if skipped := strings.Count(text, "Skipping repository"); skipped > 0 && skipped > len(m.withoutLists(ctx)) {
		return nil, errors.New("zypper cannot read its lists of a repository; run on the machine: zypper clean -a, then zypper refresh")
	}
	return parse(text)
}

// scratch returns the options that a confined agent needs: newer versions of zypper skip a repository unless they can write
// beside its lists. They name a temporary directory with links to these.
func (m *Manager) scratch() (options []string, remove func(), err error) {
	if !rpm.Confined(m.System) || m.ListsDir != "" {
		return nil, func() {}, nil
	}
	dir, err := os.MkdirTemp("", "redflag-zypper-")
	if err != nil {
		return nil, nil, err
	}
	remove = func() { _ = os.RemoveAll(dir) }
	found, _ := filepath.Glob(m.cached("raw", "*")) // the pattern is correct
	for _, path := range found {
		if err := os.Symlink(path, filepath.Join(dir, filepath.Base(path))); err != nil {
			remove()
			return nil, nil, err
		}
	}
	return []string{"--raw-cache-dir", dir}, remove, nil
}

// withoutLists returns the repositories that zypper has never read.
func (m *Manager) withoutLists(ctx context.Context) []rpm.Repository {
	return slices.DeleteFunc(rpm.Repositories(ctx, m.System, folders), func(r rpm.Repository) bool { return exists(m.cached("solv", r.ID, "solv")) })
}

// Updates implements packages.Scanner. Security updates are those that zypper's security patches
// would install, even if another package would have to be removed.
func (m *Manager) Updates(ctx context.Context) ([]api.PackageUpdate, error) {
	list, err := m.ask(ctx, nil, "list-updates")
	if err != nil {
		return nil, err
	}
	fixes, err := m.ask(ctx, append([]int{rebootNeeded, restartNeeded}, failures...),
		"patch", "--dry-run", "--no-recommends", "--with-interactive", "--force-resolution", "--category", "security")
	if err != nil {
		return nil, err
	}
	out, err := m.addKept(ctx, list.updates())
	if out = merge(out, fixes.changes(), true); err != nil {
		return out, err
	}
	if len(out) == 0 {
		return nil, m.hasLists(ctx)
	}
	everything, err := m.ask(ctx, failures, "update", "--dry-run", "--no-recommends")
	if err != nil {
		return out, err
	}
	return merge(out, everything.changes(), false), nil
}

// Simulate implements packages.Scanner.
func (m *Manager) Simulate(ctx context.Context, updates []api.PackageChange) ([]api.PackageChange, error) {
	args := []string{"install", "--dry-run", "--no-recommends"}
	for _, u := range updates {
		args = append(args, u.Name+"."+u.Arch+"="+u.Version)
	}
	a, err := m.ask(ctx, failures, args...)
	if err != nil {
		return nil, err
	}
	if a.Problem != "" {
		return nil, errors.New(a.Problem)
	}
	return a.changes(), nil
}

// merge adds to updates the other packages that a plan installs, such as new ones.
func merge(updates []api.PackageUpdate, plan []api.PackageChange, security bool) []api.PackageUpdate {
	for _, c := range plan {
		i := slices.IndexFunc(updates, func(u api.PackageUpdate) bool { return u.Name == c.Name && u.Arch == c.Arch })
		switch {
		case c.Version == "":
		case i >= 0:
			updates[i].Security = updates[i].Security || security
		default:
			updates = append(updates, api.PackageUpdate{Name: c.Name, Arch: c.Arch, Installed: c.Installed, Candidate: c.Version, Auto: c.Installed == "", Security: security})
		}
	}
	return updates
}

// hasLists returns an error if zypper has repositories but no lists for any of them.
func (m *Manager) hasLists(ctx context.Context) error {
	all := rpm.Repositories(ctx, m.System, folders)
	if len(all) == 0 || len(m.withoutLists(ctx)) < len(all) {
		return nil
	}
	return errors.New("zypper has no lists of packages; run on the machine: zypper refresh")
}

// Writable returns an error if this process may not install packages.
func (m *Manager) Writable() error { return rpm.Writable() }

// SelfUpgrades implements packages.Scanner.
func (m *Manager) SelfUpgrades(context.Context) string {
	return rpm.EnabledTimer(m.System, "os-update.timer", "transactional-update.timer")
}

// Indexes implements packages.Scanner.
func (m *Manager) Indexes(ctx context.Context) ([]api.PackageIndex, error) {
	return rpm.Sources(ctx, m.System, folders), nil
}

// RebootReason implements packages.Scanner.
func (m *Manager) RebootReason(ctx context.Context) *string {
	_, err := process.Ask(ctx, process.Question{Argv: []string{m.Program("zypper"), "needs-rebooting"}, Env: m.queryEnv()})
	exit, _ := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
		return new("")
	case exit != nil && exit.ExitCode() == rebootNeeded:
		return new("zypper needs-rebooting lists upgraded packages that need it")
	}
	return nil
}
