package debian

import (
	"context"
	"slices"
	"strings"

	"redflag/agent/host/system"
	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/distro/kernelname"
)

// Unsafe returns the changes of an ordinary plan that would fail half-way and endanger the boot, each with the reason and
// what to do about it. A release upgrade has the same checks among its obstacles.
func Unsafe(ctx context.Context, sys *system.System, db dpkg.Database, plan *patchset.Plan) (map[api.PackageChange]string, error) {
	concerned := func(c api.PackageChange) bool { return patchset.IsLoader(c.Name) || isKernel(c.Name) }
	if !slices.ContainsFunc(plan.Changes, concerned) {
		return nil, nil //nolint:nilnil // a nil map is empty
	}
	m, err := Upgrade{System: sys, Database: db}.inspect(ctx)
	if err != nil {
		return nil, err
	}
	p := Plan{Changes: plan.Changes}
	disks := strings.Join(m.grubDisks(p.installs), "; ")
	room := m.kernelRoom(p, plan.Kernels)
	reasons := map[api.PackageChange]string{}
	for _, c := range plan.Changes {
		switch {
		case c.Version == "":
		case disks != "" && patchset.IsLoader(c.Name):
			reasons[c] = disks
		case room != "" && kernelname.IsImage(c.Name):
			reasons[c] = room
		}
	}
	return reasons, nil
}
