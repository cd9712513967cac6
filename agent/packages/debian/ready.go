package debian

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"redflag/agent/host/system"
	"redflag/agent/packages/dpkg"
)

// machine is what the checks look at. Each check returns its reasons against the upgrade.
type machine struct {
	*system.System

	installed []dpkg.Package
}

func (u Upgrade) inspect(ctx context.Context) (machine, error) {
	all, err := u.Database.Packages(ctx)
	if err != nil {
		return machine{}, fmt.Errorf("read dpkg's database: %w", err)
	}
	removed := func(p dpkg.Package) bool { return p.Status == dpkg.ConfigFiles }
	return machine{System: u.System, installed: slices.DeleteFunc(all, removed)}, nil
}

// find returns an installed package, or the zero value.
func (m machine) find(name string) dpkg.Package {
	for _, p := range m.installed {
		if p.Name == name {
			return p
		}
	}
	return dpkg.Package{}
}

func (m machine) has(name string) bool { return m.find(name).Name != "" }

// Obstacles returns the reasons against the upgrade that need no plan, each with what to do about it.
// They do not apply to an upgrade that has begun.
func (u Upgrade) Obstacles(ctx context.Context) []string {
	if err := u.Supported(); err != nil {
		return []string{err.Error()}
	}
	m, err := u.inspect(ctx)
	if err != nil {
		return []string{err.Error()}
	}
	reasons := m.architecture()
	if problem := u.Database.Problem(ctx); problem != "" {
		reasons = append(reasons, problem)
	}
	return slices.Concat(reasons, m.grubDisks(m.has), m.cloudLoader(), m.interfaceNames(), m.plainDisks(), m.oldSettings(), m.oldSSH(), m.crashedDatabase(), m.holds())
}

// architectures are those that the covered release can boot. It has packages for i386, but no kernel.
var architectures = []string{"amd64", "arm64", "armel", "armhf", "ppc64el", "riscv64", "s390x"}

func (m machine) architecture() []string {
	arch := m.find("dpkg").Arch
	switch {
	case arch != "" && !slices.Contains(architectures, arch):
		return []string{covered + " does not support the architecture " + arch + ": reinstall or replace the machine"}
	case m.has("linux-image-marvell"):
		return []string{covered + " supports the architecture armel only on a Raspberry Pi: replace the machine"}
	}
	return nil
}

func (m machine) holds() (reasons []string) {
	for _, p := range m.installed {
		if p.Hold {
			reasons = append(reasons, p.Name+" is held: run on the machine: apt-mark unhold "+p.Name)
		}
	}
	return reasons
}

// fragileSSH matches the versions of openssh-server that refuse logins while the upgrade is unfinished.
var fragileSSH = regexp.MustCompile(`^1:9\.2p1-2(\+deb12u[1-6])?$`)

func (m machine) oldSSH() []string {
	if fragileSSH.MatchString(m.find("openssh-server").Version) {
		return []string{"this version of openssh-server refuses logins after an interrupted upgrade: install the updates of the current release first"}
	}
	return nil
}

func (m machine) oldSettings() (reasons []string) {
	if m.has("systemd") && len(m.settings("etc/sysctl.conf")) > 0 {
		reasons = append(reasons, covered+" does not read /etc/sysctl.conf: move its settings to /etc/sysctl.d/local.conf")
	}
	if m.Exists("etc/unsupported-skip-usrmerge-conversion") {
		reasons = append(reasons, covered+" needs a merged /usr: remove /etc/unsupported-skip-usrmerge-conversion, and install usrmerge")
	}
	return reasons
}

// settings returns the lines that are neither empty nor comments, of all files that match the patterns.
func (m machine) settings(patterns ...string) (lines []string) {
	for _, path := range m.glob(patterns...) {
		for line := range strings.Lines(textOf(path)) {
			line = strings.TrimSpace(line)
			if line != "" && line[0] != '#' && line[0] != ';' {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

func (m machine) glob(patterns ...string) (paths []string) {
	for _, pattern := range patterns {
		found, _ := filepath.Glob(m.Path(pattern)) // the patterns are constants
		paths = append(paths, found...)
	}
	return paths
}
