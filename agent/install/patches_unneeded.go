package install

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"redflag/agent/packages"
	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/agent/workloads"
	"redflag/api"
	"redflag/internal/telemetry"
)

// removeUnneeded removes the packages that only the replaced versions needed, unless something of them is running. A
// package manager does not know that: it finds the PHP that serves a shop unneeded as soon as a newer one is installed.
func (p *patchInstaller) removeUnneeded(ctx context.Context, job *Job, manager packages.Manager, unneeded []api.PackageChange) error {
	before, err := p.recorded(&job.New) // it has the services that the hooks have stopped
	if err != nil {
		return err
	}
	now, err := before.Look(ctx, p.host.Machine)
	if err != nil {
		return err
	}
	before.Add(now)
	idle, busy, err := splitUnneeded(ctx, manager, unneeded, inUse{&before.Record, p.host.Machine.RunningFiles()})
	if err == nil && len(idle) > 0 {
		err = p.run(ctx, job, manager.Remove(idle, job.timeout()))
	}
	job.notePackages("no longer needed by a package, and left installed because they are in use", busy)
	return err
}

// cleanUp is removeUnneeded for a set that has passed its checks, which a failure of the clean-up does not change.
func (p *patchInstaller) cleanUp(ctx context.Context, job *Job, manager packages.Manager, unneeded []api.PackageChange) error {
	err := p.removeUnneeded(ctx, job, manager, unneeded)
	if err != nil && !errors.Is(err, transaction.ErrDetached) {
		job.Log.Warn("unneeded packages not removed", telemetry.KeyError, err)
		return nil
	}
	return err
}

// inUse is what runs on a machine.
type inUse struct {
	services *workloads.Record
	files    map[string]bool // programs and libraries; nil in a rehearsal, because the install restarts many of their users
}

// has reports whether a file of a package is in use. A package may list below / what a process finds below /usr.
func (u inUse) has(file string) bool {
	if u.files[file] || u.files["/usr"+file] {
		return true
	}
	dir, name := path.Split(file)
	if dir == "/etc/init.d/" {
		name += ".service"
	} else if !strings.HasSuffix(dir, "/systemd/system/") {
		return false
	}
	template, isTemplate := strings.CutSuffix(name, "@.service")
	for unit := range u.services.Daemons {
		if unit == name || (isTemplate && strings.HasPrefix(unit, template+"@")) {
			return true
		}
	}
	return false
}

// splitUnneeded separates the packages that are in use, and those that they need, from the others.
func splitUnneeded(ctx context.Context, manager packages.Manager, unneeded []api.PackageChange, used inUse) (idle, busy []api.PackageChange, err error) {
	m, ok := manager.(packages.DpkgUser)
	if !ok {
		return unneeded, nil, nil
	}
	var all, roots []dpkg.Package
	for _, c := range unneeded {
		x := dpkg.Package{Name: c.Name, Arch: c.Arch}
		files, err := m.Database().Files(ctx, x)
		if err != nil {
			return nil, nil, fmt.Errorf("list the files of %s: %w", c.Name, err)
		}
		all = append(all, x)
		if slices.ContainsFunc(files, used.has) {
			roots = append(roots, x)
		}
	}
	needed, err := m.Database().NeededBy(ctx, roots, all)
	for _, c := range unneeded {
		if slices.Contains(needed, dpkg.Package{Name: c.Name, Arch: c.Arch}) {
			busy = append(busy, c)
		} else {
			idle = append(idle, c)
		}
	}
	return idle, busy, err
}

// spareRunning takes the packages that the clean-up would leave out of the result of a rehearsal.
func (p *patchInstaller) spareRunning(ctx context.Context, manager packages.Manager, plan *patchset.Plan) error {
	if len(plan.Unneeded) == 0 {
		return nil
	}
	_, busy, err := splitUnneeded(ctx, manager, plan.Unneeded, inUse{services: workloads.Take(ctx, p.host.Machine)})
	plan.Result.Unused = slices.DeleteFunc(plan.Result.Unused, func(c api.PackageChange) bool { return patchset.Has(busy, c) })
	return err
}
