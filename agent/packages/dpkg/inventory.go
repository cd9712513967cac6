package dpkg

import (
	"context"
	"strings"

	"redflag/api"
)

// Inventory lists the machine's packages, except those that have only configuration files left.
func (d Database) Inventory(ctx context.Context) ([]api.Package, error) {
	text, err := d.query(ctx, "--show", `--showformat=${Package}\t${Version}\t${Architecture}\t${source:Package}\t${source:Version}\t${db:Status-Status}\n`)
	return parseInventory(text), err
}

func parseInventory(text string) (all []api.Package) {
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSpace(line), "\t")
		if len(f) != 6 || Status(f[5]) == NotInstalled || Status(f[5]) == ConfigFiles {
			continue
		}
		p := api.Package{Kind: api.PackageDeb, Name: f[0], Version: f[1], Arch: f[2], Source: f[3]}
		if f[4] != p.Version {
			p.SourceVersion = f[4]
		}
		all = append(all, p)
	}
	return all
}
