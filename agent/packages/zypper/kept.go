package zypper

import (
	"context"
	"slices"
	"strings"

	"redflag/agent/packages/rpm"
	"redflag/api"
)

// maxExplained is the number of updates for which a scan asks zypper why it leaves them out. Each takes a call.
const maxExplained = 32

// addKept adds the updates that list-updates leaves out because of a lock or a dependency. A version of
// another vendor, or of a repository with a lower priority, is for other machines.
func (m *Manager) addKept(ctx context.Context, updates []api.PackageUpdate) ([]api.PackageUpdate, error) {
	all, err := m.ask(ctx, nil, "list-updates", "--all")
	if err != nil || slices.Equal(all.updates(), updates) {
		return updates, err
	}
	locks, err := m.ask(ctx, nil, "locks", "--solvables")
	if err != nil {
		return updates, err
	}
	asked := 0
	return rpm.AddKept(updates, all.updates(), func(u api.PackageUpdate) api.KeptCause {
		if slices.ContainsFunc(locks.Locked, func(s solvable) bool { return s.Kind == kindPackage && s.Name == u.Name }) {
			return api.KeptHold
		}
		if asked++; asked > maxExplained {
			return api.KeptOther
		}
		a, err := m.ask(ctx, failures, "install", "--dry-run", "--no-recommends", u.Name+"."+u.Arch+"="+u.Candidate)
		switch {
		case err != nil:
			return api.KeptOther
		case a.Problem == "" || strings.Contains(a.Problem, "vendor"):
			return ""
		}
		return api.KeptNeeds
	}), nil
}
