package packages

import (
	"context"
	"regexp"

	"redflag/agent/host/process"
	"redflag/internal/distro/sources/pkgversion"
)

// dependency matches one in dpkg's form, "NAME:any (>= VERSION)", or in rpm's, "NAME(x86-64) >= VERSION".
var dependency = regexp.MustCompile(`(?m)(?:^|[,|] )([\w+.-]+)[^\s,]*(?: \(?>?[>=] ([^\s,)]+))?`)

// Needs returns a function that reports whether an installed package depends on more than a version of another
// package. The version "" stands for its absence.
func (m *Machine) Needs(ctx context.Context, name string) (func(other, version string) bool, error) {
	if user, ok := m.Patcher().(DpkgUser); ok {
		text, err := user.Database().Dependencies(ctx, name)
		return needsIn(text, pkgversion.Debian), err
	}
	const notInstalled = 1
	text, err := process.Ask(ctx, process.Question{Argv: []string{"rpm", "--query", "--requires", name}, Codes: []int{notInstalled}})
	return needsIn(text, pkgversion.RPM), err
}

func needsIn(dependencies string, older pkgversion.Order) func(other, version string) bool {
	all := dependency.FindAllStringSubmatch(dependencies, -1)
	return func(other, version string) bool {
		for _, m := range all {
			name, least := m[1], m[2]
			if name == other && (version == "" || (least != "" && older(version, least))) {
				return true
			}
		}
		return false
	}
}
