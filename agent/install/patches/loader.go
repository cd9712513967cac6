package patches

import (
	"cmp"
	"context"
	"slices"

	"redflag/agent/install"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
)

// loaderStays is the reason why a rollback keeps a signed boot loader with which the machine may have booted. See
// patchset.IsLoader.

const loaderStays = "the firmware may refuse the previous boot loader"

// newLoader records that the patch set Set changed the signed boot loaders during the boot BootID. As long as that
// boot lasts, the change can be rolled back.
type newLoader struct {
	Set    string `json:"set"`
	BootID string `json:"boot_id"`
}

func signedLoaders(undo []patchset.Undo) []patchset.Undo {
	return slices.DeleteFunc(slices.Clone(undo), func(u patchset.Undo) bool { return !patchset.IsSignedLoader(u.Name) })
}

// recordLoaderChange records the current boot ID if the patch set is about to change a signed boot loader. It records nothing if
// an earlier attempt of the same set has already changed such a loader.
func (p *Installer) recordLoaderChange(job *install.Job) error {
	if job.IsRollback || job.Old == nil {
		return nil
	}
	undo, err := p.readUndo(job, &job.New, job.Old)
	loaders := signedLoaders(undo)
	if err != nil || len(loaders) == 0 {
		return err
	}
	_, work, err := p.managerAndJob(job)
	if err != nil {
		return err
	}
	plan, err := work.Plan()
	if err != nil {
		return nil //nolint:nilerr // without the record, a rollback keeps the loader
	}
	isEarlier := func(u patchset.Undo) bool {
		return !slices.ContainsFunc(plan.All(), func(c api.PackageChange) bool { return c.Name == u.Name && c.Installed == u.Version })
	}
	if slices.ContainsFunc(loaders, isEarlier) {
		return nil
	}
	r, _ := p.readRebootRecord(job.New.Name) // an unreadable file is overwritten below
	r.Loader.Set = job.New.Version
	r.Loader.BootID, _ = p.host.BootID() // without a boot ID, a rollback keeps the new loader
	return durable.WriteJSON(p.store.Path(job.New.Name, fileReboots), r)
}

// mayHaveBootedLoader reports whether the machine may have booted with the boot loader that the job's patch set
// installed. It is false only if the machine has not rebooted since that install.
func (p *Installer) mayHaveBootedLoader(job *install.Job) bool {
	set, _ := setAndOldVersions(job)
	r, _ := p.readRebootRecord(job.New.Name) // if the record is missing, assume that the machine has rebooted
	now, err := p.host.BootID()
	return err != nil || r.Loader != newLoader{Set: set.Version, BootID: now}
}

// splitRollbackSteps divides the steps that would roll back the job's patch set into steps to carry out (undo) and steps to skip (stay).
// If the machine may have booted with a new signed boot loader, that loader stays, and so do the packages that it needs.
func (p *Installer) splitRollbackSteps(ctx context.Context, job *install.Job) (undo, stay []patchset.Undo, err error) {
	set, before := setAndOldVersions(job)
	undo, err = p.readUndo(job, set, before)
	if err != nil || len(signedLoaders(undo)) == 0 || !p.mayHaveBootedLoader(job) {
		return undo, nil, err
	}
	installed, err := p.host.Machine.Manager().Packages(ctx)
	if err != nil {
		return nil, nil, err
	}
	sources := map[string]string{}
	for _, x := range installed {
		sources[x.Name] = cmp.Or(x.Source, x.Name)
	}
	keep := func(stays func(patchset.Undo) bool) {
		stay = append(stay, slices.DeleteFunc(slices.Clone(undo), func(u patchset.Undo) bool { return !stays(u) })...)
		undo = slices.DeleteFunc(undo, stays)
	}
	keep(func(u patchset.Undo) bool { return patchset.IsLoader(u.Name) })
	for i := 0; i < len(stay); i++ { // the loop appends to stay
		name := stay[i].Name
		needs, err := p.host.Machine.Needs(ctx, name)
		if err != nil {
			return nil, nil, err
		}
		keep(func(u patchset.Undo) bool {
			isSibling := sources[name] != "" && sources[u.Name] == sources[name] // packages from one source often need each other's exact version
			return isSibling || needs(u.Name, u.Version)
		})
	}
	return undo, stay, nil
}

// hasMixedLoaders reports whether the machine has the patch set's new shim (the first-stage boot loader) together with the old
// GRUB. Secure Boot may refuse that combination. The result is false if the shim can no longer be rolled back.
func (p *Installer) hasMixedLoaders(ctx context.Context, job *install.Job) bool {
	undo, _, _ := p.splitRollbackSteps(ctx, job) // errors are ignored here, because the rollback reports them
	loaders := signedLoaders(undo)
	if len(loaders) == 0 {
		return false
	}
	installed, _ := p.host.Machine.Manager().Packages(ctx)
	var newShim, oldGRUB bool
	for _, u := range loaders {
		if patchset.IsShim(u.Name) {
			newShim = newShim || hasVersion(installed, u.Name, u.Installed)
		} else {
			oldGRUB = oldGRUB || hasVersion(installed, u.Name, u.Version)
		}
	}
	return newShim && oldGRUB
}

// reportKeptLoader writes to the job's output which packages were not rolled back because the boot loader has to
// stay.
func (p *Installer) reportKeptLoader(ctx context.Context, job *install.Job) {
	rolledBack := job.IsRollback || needsFullRollback(job)
	if !rolledBack || job.Old == nil {
		return
	}
	kept, err := p.keptForLoader(ctx, job)
	if err != nil {
		job.Log.Warn("boot loader after the rollback not examined", telemetry.KeyError, err)
	}
	reportPackages(job, "not rolled back, because "+loaderStays, kept)
}

// keptForLoader returns the installed packages of the patch set that a rollback skips because the boot loader has to
// stay.
func (p *Installer) keptForLoader(ctx context.Context, job *install.Job) (kept []api.PackageChange, err error) {
	_, stay, err := p.splitRollbackSteps(ctx, job)
	if err != nil || len(stay) == 0 {
		return nil, err
	}
	installed, err := p.host.Machine.Manager().Packages(ctx)
	for _, u := range stay {
		if hasVersion(installed, u.Name, u.Installed) {
			kept = append(kept, api.PackageChange{Name: u.Name, Version: u.Installed})
		}
	}
	return kept, err
}

func hasVersion(installed []api.Package, name, version string) bool {
	return slices.ContainsFunc(installed, func(x api.Package) bool { return x.Name == name && x.Version == version })
}

// warnLoaderStays adds the boot loader's packages to a dry run's list of changes that a rollback could not undo.
func warnLoaderStays(plan *patchset.Plan) {
	if !slices.ContainsFunc(plan.Changes, func(c api.PackageChange) bool { return patchset.IsSignedLoader(c.Name) }) {
		return
	}
	unsaved := slices.DeleteFunc(plan.Result.Unsaved, func(k api.KeptPackage) bool { return patchset.IsLoader(k.Name) })
	for _, c := range plan.Changes {
		if patchset.IsLoader(c.Name) {
			unsaved = append(unsaved, api.KeptPackage{
				Name: c.Name, Arch: c.Arch, Version: cmp.Or(c.Installed, c.Version), Cause: api.KeptOther,
				Reason: "after a reboot " + loaderStays + ", so a rollback keeps the new one and what it needs",
			})
		}
	}
	plan.Result.Unsaved = unsaved
}
