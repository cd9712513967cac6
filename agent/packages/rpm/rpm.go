// Package rpm has the code that RPM-based package managers share. It handles their .repo
// files, the installed packages, and repositories as they were when a patch set was approved.
//
// It must never change the system, nor what a package manager trusts.
package rpm

import (
	"context"
	"fmt"
	"slices"
	"strings"

	version "github.com/knqyf263/go-rpm-version"

	"redflag/agent/host/process"
	"redflag/agent/host/system"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/distro/sources/repomd"
)

// Packages has the installed versions of each package by NAME.ARCH. A kernel can have several.
type Packages map[string][]string

// Installed returns the installed packages. program is the path of rpm.
func Installed(ctx context.Context, program string) (Packages, error) {
	argv := []string{program, "--query", "--all", "--queryformat", `%{NAME}.%{ARCH} %|EPOCH?{%{EPOCH}:}|%{VERSION}-%{RELEASE}\n`}
	text, err := process.Ask(ctx, process.Question{Argv: argv})
	if err != nil {
		return nil, fmt.Errorf("list the installed packages: %w", err)
	}
	installed := Packages{}
	for line := range strings.Lines(text) {
		if name, version, ok := strings.Cut(strings.TrimSpace(line), " "); ok {
			installed[name] = append(installed[name], strings.TrimPrefix(version, "0:"))
		}
	}
	return installed, nil
}

// Has reports whether a version of a package is installed.
func (p Packages) Has(name, arch, version string) bool {
	return slices.Contains(p[name+"."+arch], version)
}

// Newest returns the newest installed version of a package, "" for none. A package can change
// from the machine's architecture to none, and back.
func (p Packages) Newest(name, arch string) (out string) {
	all := p[name+"."+arch]
	if len(all) == 0 && arch == "noarch" {
		all = p[name+"."+nativeArch()]
	} else if len(all) == 0 && arch == nativeArch() {
		all = p[name+".noarch"]
	}
	for _, v := range all {
		if out == "" || Older(out, v) {
			out = v
		}
	}
	return out
}

// Older reports whether version a sorts before version b.
func Older(a, b string) bool { return version.NewVersion(a).LessThan(version.NewVersion(b)) }

// Spec returns how package managers name a version of a package.
func Spec(c api.PackageChange) string { return repomd.Spec(c.Name, c.Version, c.Arch) }

// Confined reports whether the agent cannot or must not write where package managers keep their locks, logs and caches. That is so
// under the agent's unit without the drop-in.
func Confined(s *system.System) bool {
	return s.Untouched || s.Exists("var/cache") && patchset.Writable(s.Path("var/cache")) != nil
}
