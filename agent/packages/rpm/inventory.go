package rpm

import (
	"context"
	"strings"
	"time"

	"redflag/agent/process"
	"redflag/agent/system"
	"redflag/api"
)

// Lister implements packages.Lister for the package managers that use rpm.
type Lister struct{ Of *system.System }

// Packages lists the installed packages, without the keys that rpm keeps as packages.
func (l Lister) Packages(ctx context.Context) (all []api.Package, err error) {
	const format = `%{NAME} %|EPOCH?{%{EPOCH}:}|%{VERSION}-%{RELEASE} %{ARCH} %{SOURCERPM}\n`
	text, err := process.Ask(ctx, process.Question{Argv: []string{l.Of.Program("rpm"), "--query", "--all", "--queryformat", format}})
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), " ")
		if len(f) != 4 || f[0] == "gpg-pubkey" {
			continue
		}
		parts := strings.Split(f[3], "-") // NAME-VERSION-RELEASE.src.rpm
		source := strings.Join(parts[:max(0, len(parts)-2)], "-")
		all = append(all, api.Package{Kind: api.PackageRPM, Name: f[0], Version: strings.TrimPrefix(f[1], "0:"), Arch: f[2], Source: source})
	}
	return all, err
}

// PackagesChanged looks at rpm's database in each of its places and formats.
func (l Lister) PackagesChanged() time.Time {
	var files []string
	for _, dir := range []string{"usr/lib/sysimage/rpm/", "var/lib/rpm/"} {
		files = append(files, dir+"rpmdb.sqlite", dir+"Packages.db", dir+"Packages")
	}
	return l.Of.Changed(files...)
}
