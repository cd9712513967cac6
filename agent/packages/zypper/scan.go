package zypper

import (
	"context"
	"errors"
	"os/exec"
	"strconv"
	"time"

	"redflag/agent/packages/rpm"
	"redflag/agent/process"
	"redflag/agent/system"
	"redflag/api"
)

// Manager is zypper on one machine.
type Manager struct {
	*system.System
	rpm.Lister
	rpm.Patcher
}

// New returns the zypper of a machine.
func New(s *system.System) *Manager { return &Manager{System: s, Lister: rpm.Lister{Of: s}} }

// folders are those of zypper.
var folders = rpm.Folders{Repos: []string{"etc/zypp/repos.d"}, Vars: []string{"etc/zypp/vars.d"}}

// rebootNeeded is the exit code by which zypper says that the machine should restart.
const rebootNeeded = 102

// Name implements packages.Manager.
func (m *Manager) Name() string { return "zypper" }

// Present implements packages.Manager.
func (m *Manager) Present() bool { return m.Program("zypper") != "" }

// Locked looks at rpm's locks, and at the file into which zypper writes its process ID.
func (m *Manager) Locked() *bool {
	text, _ := m.Fact("run/zypp.pid")
	if pid, err := strconv.Atoi(text); err == nil && pid > 0 && m.Exists("proc/"+text) {
		return new(true)
	}
	return m.System.Locked("usr/lib/sysimage/rpm/.rpm.lock", "var/lib/rpm/.rpm.lock")
}

// Refreshed implements packages.Scanner.
func (m *Manager) Refreshed() time.Time {
	return m.Changed("var/cache/zypp/solv", "var/cache/zypp/raw")
}

// ask returns what zypper says to a question, by the lists of packages that it has.
func (m *Manager) ask(ctx context.Context, args ...string) (*answer, error) {
	argv := append([]string{m.Program("zypper"), "--non-interactive", "--no-refresh", "--xmlout"}, args...)
	text, err := process.Ask(ctx, process.Question{Argv: argv})
	if err != nil {
		return nil, err
	}
	return parse(text)
}

// Updates implements packages.Scanner. Security updates are those that patches of this category
// would install.
func (m *Manager) Updates(ctx context.Context) ([]api.PackageUpdate, error) {
	list, err := m.ask(ctx, "list-updates")
	if err != nil || len(list.Updates) == 0 {
		return nil, err
	}
	everything, err := m.ask(ctx, "update", "--dry-run", "--no-recommends")
	if err != nil {
		return nil, err
	}
	fixes, err := m.ask(ctx, "patch", "--dry-run", "--no-recommends", "--category", "security")
	if err != nil {
		return nil, err
	}
	security := map[string]bool{}
	for _, c := range fixes.changes() {
		security[c.Name+"."+c.Arch] = true
	}
	var out []api.PackageUpdate
	for _, u := range list.Updates {
		if u.Kind == kindPackage && valid(u.Name, u.Arch, u.Edition) {
			out = append(out, api.PackageUpdate{Name: u.Name, Arch: u.Arch, Installed: u.Old, Candidate: u.Edition, Security: security[u.Name+"."+u.Arch]})
		}
	}
	for _, c := range everything.changes() {
		if c.Installed == "" { // what the updates need
			out = append(out, api.PackageUpdate{Name: c.Name, Arch: c.Arch, Candidate: c.Version, Auto: true, Security: len(security) > 0})
		}
	}
	return out, nil
}

// Indexes implements packages.Scanner.
func (m *Manager) Indexes(ctx context.Context) (out []api.PackageIndex, err error) {
	for _, source := range rpm.Sources(ctx, m.System, folders) {
		if address := system.PublicURL(source); address != "" {
			out = append(out, api.PackageIndex{URL: address})
		}
	}
	return out, nil
}

// RebootReason implements packages.Scanner.
func (m *Manager) RebootReason(ctx context.Context) *string {
	_, err := process.Ask(ctx, process.Question{Argv: []string{m.Program("zypper"), "needs-rebooting"}})
	exit, _ := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
		return new("")
	case exit != nil && exit.ExitCode() == rebootNeeded:
		return new("zypper needs-rebooting lists upgraded packages that need it")
	}
	return nil
}
