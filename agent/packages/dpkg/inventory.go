package dpkg

import (
	"context"
	"strings"

	"redflag/api"
)

// Inventory lists the machine's packages, except those that have only configuration files left.
func (d Database) Inventory(ctx context.Context) (all []api.Package, err error) {
	text, err := d.query(ctx, "--show", `--showformat=${Package}\t${Version}\t${Architecture}\t${source:Package}\t${db:Status-Status}\n`)
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSpace(line), "\t")
		if len(f) == 5 && Status(f[4]) != NotInstalled && Status(f[4]) != ConfigFiles {
			all = append(all, api.Package{Kind: api.PackageDeb, Name: f[0], Version: f[1], Arch: f[2], Source: f[3]})
		}
	}
	return all, err
}
