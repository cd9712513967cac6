package packages

import (
	"context"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/distro/excluded"
)

// searchTime limits the search of MarkNeedsExcluded. Updates that it has not reached count as missing.
const searchTime = 3 * time.Minute

// MarkNeedsExcluded sets NeedsExcluded for each update of a scan that the machine cannot install without an excluded
// one. It asks the package manager only if the scan has an excluded update.
func (m *Machine) MarkNeedsExcluded(ctx context.Context, scan *api.Inventory, unwanted excluded.Packages) {
	var others []*api.PackageUpdate
	anyExcluded := false
	for i := range scan.Updates {
		switch u := &scan.Updates[i]; {
		case unwanted.Has(u.Name, u.Candidate):
			anyExcluded = true
		case !u.New() && u.Kept == "":
			others = append(others, u)
		}
	}
	manager := m.Manager()
	if !anyExcluded || len(others) == 0 || manager == nil || scan.Unknown() {
		return
	}
	defer m.holdCache()()
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	markNeedsExcluded(ctx, m.withNewerLists(ctx, manager), others, unwanted)
}

// markNeedsExcluded asks about all updates at once, and then about each half of a group that needs an excluded package.
// Few updates need one, and each question takes seconds.
func markNeedsExcluded(ctx context.Context, scanner Scanner, updates []*api.PackageUpdate, unwanted excluded.Packages) {
	if ctx.Err() != nil {
		return
	}
	var wanted []api.PackageChange
	for _, u := range updates {
		wanted = append(wanted, api.PackageChange{Name: u.Name, Arch: u.Arch, Installed: u.Installed, Version: u.Candidate})
	}
	changes, err := scanner.Simulate(ctx, wanted) // an error may concern only one update of the group
	i := slices.IndexFunc(changes, func(c api.PackageChange) bool { return c.Version != "" && unwanted.Has(c.Name, c.Version) })
	switch {
	case len(updates) > 1 && (i >= 0 || err != nil):
		half := len(updates) / 2
		markNeedsExcluded(ctx, scanner, updates[:half], unwanted)
		markNeedsExcluded(ctx, scanner, updates[half:], unwanted)
	case i >= 0:
		updates[0].NeedsExcluded = unwanted.Entry(changes[i].Name, changes[i].Version)
	}
}
