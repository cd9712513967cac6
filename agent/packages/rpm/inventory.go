package rpm

import (
	"context"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/host/system"
	"redflag/api"
)

// Lister implements packages.Lister for the package managers that use rpm.
type Lister struct{ Of *system.System }

// Packages lists the installed packages, without the keys that rpm keeps as packages.
func (l Lister) Packages(ctx context.Context) ([]api.Package, error) {
	const format = `%{NAME} %|EPOCH?{%{EPOCH}:}|%{VERSION}-%{RELEASE} %{ARCH} %{SOURCERPM}\n`
	text, err := process.Ask(ctx, process.Question{Argv: []string{l.Of.Program("rpm"), "--query", "--all", "--queryformat", format}})
	return parseInventory(text), err
}

func parseInventory(text string) (all []api.Package) {
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), " ")
		if len(f) != 4 || f[0] == "gpg-pubkey" {
			continue
		}
		p := api.Package{Kind: api.PackageRPM, Name: f[0], Version: strings.TrimPrefix(f[1], "0:"), Arch: f[2]}
		// The file is NAME-VERSION-RELEASE.src.rpm or .nosrc.rpm. It does not say the epoch of the source.
		file := strings.TrimSuffix(f[3], ".rpm")
		parts := strings.Split(strings.TrimSuffix(strings.TrimSuffix(file, ".src"), ".nosrc"), "-")
		if n := len(parts) - 2; n > 0 {
			p.Source = strings.Join(parts[:n], "-")
			if version := strings.Join(parts[n:], "-"); version != p.Version && !strings.HasSuffix(p.Version, ":"+version) {
				p.SourceVersion = version
			}
		}
		all = append(all, p)
	}
	return all
}

// PackagesChanged looks at rpm's database in each of its places and formats.
func (l Lister) PackagesChanged() time.Time {
	var files []string
	for _, dir := range []string{"usr/lib/sysimage/rpm/", "var/lib/rpm/"} {
		files = append(files, dir+"rpmdb.sqlite", dir+"Packages.db", dir+"Packages")
	}
	return l.Of.Changed(files...)
}
