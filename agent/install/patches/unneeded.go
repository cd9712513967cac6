package patches

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"redflag/agent/host/workloads"
	"redflag/agent/install"
	"redflag/agent/packages"
	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/base/telemetry"
)

// removeUnneeded removes the packages that only the replaced versions needed, except for packages that are in use. The package
// manager does not know what is in use. For example, it considers the running PHP version unneeded as soon as a newer version is
// installed.
func (p *Installer) removeUnneeded(ctx context.Context, job *install.Job, manager packages.Manager, unneeded []api.PackageChange) error {
	before, err := p.readServicesBefore(&job.New) // this record includes the services that hooks have stopped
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
		err = p.run(ctx, job, manager.Remove(idle, job.StepTimeout()))
	}
	reportPackages(job, "no longer needed by a package, and left installed because they are in use", busy)
	return err
}

// tryRemoveUnneeded removes the packages that are no longer needed, and only logs a failure, because the patch set
// has already passed its checks.
func (p *Installer) tryRemoveUnneeded(ctx context.Context, job *install.Job, manager packages.Manager, unneeded []api.PackageChange) error {
	err := p.removeUnneeded(ctx, job, manager, unneeded)
	if err != nil && !errors.Is(err, transaction.ErrDetached) {
		job.Log.Warn("unneeded packages not removed", telemetry.KeyError, err)
		return nil
	}
	return err
}

// inUse lists the services and files that are in use on a machine.
type inUse struct {
	services *workloads.Record
	files    map[string]bool // running programs and loaded libraries; nil in a dry run, because the install will restart many processes
}

// has reports whether a package's file is in use: it is a running program, a loaded library, or the unit of a
// running service. With a merged /usr, a package may list as /bin/x what a process sees as /usr/bin/x.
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

// splitUnneeded divides unneeded packages into two lists. busy has the packages that are in use, and their dependencies. idle has
// the rest, which can be removed.
func splitUnneeded(ctx context.Context, manager packages.Manager, unneeded []api.PackageChange, used inUse) (idle, busy []api.PackageChange, err error) {
	m, ok := manager.Patcher.(packages.DpkgUser)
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

// omitPackagesInUse removes the packages that are in use from a dry run's list of packages to remove, because the
// real install would keep them.
func (p *Installer) omitPackagesInUse(ctx context.Context, manager packages.Manager, plan *patchset.Plan) error {
	if len(plan.Unneeded) == 0 {
		return nil
	}
	_, busy, err := splitUnneeded(ctx, manager, plan.Unneeded, inUse{services: workloads.Take(ctx, p.host.Machine)})
	plan.Result.Unused = slices.DeleteFunc(plan.Result.Unused, func(c api.PackageChange) bool { return patchset.Has(busy, c) })
	return err
}
