package install

import (
	"cmp"
	"context"
	"slices"

	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/telemetry"
)

// A rollback keeps a signed boot loader with which the machine may have booted; patchset.IsLoader says why.

const loaderStays = "the firmware may refuse the previous boot loader"

// newLoader says that the patch set Set has made all its changes of signed boot loaders in the boot BootID.
type newLoader struct {
	Set    string `json:"set"`
	BootID string `json:"boot_id"`
}

func signedLoaders(undo []patchset.Undo) []patchset.Undo {
	return slices.DeleteFunc(slices.Clone(undo), func(u patchset.Undo) bool { return !patchset.IsSignedLoader(u.Name) })
}

// noteLoader records newLoader before a set changes packages, unless an earlier try of it has changed a loader too.
func (p *patchInstaller) noteLoader(job *Job) error {
	if job.Kept || job.Old == nil {
		return nil
	}
	undo, err := p.undoOf(job, &job.New, job.Old)
	loaders := signedLoaders(undo)
	if err != nil || len(loaders) == 0 {
		return err
	}
	_, work, err := p.current(job)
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
	r, _ := p.restarts(job.New.Name) // a damaged file is replaced
	r.Loader.Set = job.New.Version
	r.Loader.BootID, _ = p.host.BootID() // without one, a rollback keeps the loader
	return durable.WriteJSON(p.store.Path(job.New.Name, fileRestarts), r)
}

// mayHaveBootedLoader is false only if the machine still is in the boot in which the job's set has changed the loader.
func (p *patchInstaller) mayHaveBootedLoader(job *Job) bool {
	set, _ := job.setAndBefore()
	r, _ := p.restarts(job.New.Name) // without the file nothing is known
	now, err := p.host.BootID()
	return err != nil || r.Loader != newLoader{Set: set.Version, BootID: now}
}

// splitUndo returns the changes that a rollback of the job's set makes, and those that it leaves out for the loader's sake.
func (p *patchInstaller) splitUndo(ctx context.Context, job *Job) (undo, stay []patchset.Undo, err error) {
	set, before := job.setAndBefore()
	undo, err = p.undoOf(job, set, before)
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
	for i := 0; i < len(stay); i++ { // the list grows meanwhile
		name := stay[i].Name
		needs, err := p.host.Machine.Needs(ctx, name)
		if err != nil {
			return nil, nil, err
		}
		keep(func(u patchset.Undo) bool {
			isSibling := sources[name] != "" && sources[u.Name] == sources[name] // these often need each other's exact version
			return isSibling || needs(u.Name, u.Version)
		})
	}
	return undo, stay, nil
}

// mixesLoaders reports whether the machine has the shim of the job's set without its GRUB, and can still undo that.
func (p *patchInstaller) mixesLoaders(ctx context.Context, job *Job) bool {
	undo, _, _ := p.splitUndo(ctx, job) // the rollback reports the errors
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

// reportLoader names the packages that a finished rollback has kept for the loader's sake.
func (p *patchInstaller) reportLoader(ctx context.Context, job *Job) {
	rolledBack := job.Kept || job.undoesAll()
	if !rolledBack || job.Old == nil {
		return
	}
	kept, err := p.keptForLoader(ctx, job)
	if err != nil {
		job.Log.Warn("boot loader after the rollback not examined", telemetry.KeyError, err)
	}
	job.notePackages("not rolled back, because "+loaderStays, kept)
}

// keptForLoader returns the versions of the set that splitUndo keeps, and that the machine has.
func (p *patchInstaller) keptForLoader(ctx context.Context, job *Job) (kept []api.PackageChange, err error) {
	_, stay, err := p.splitUndo(ctx, job)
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

// foretellLoader adds the loader's packages to what a rehearsal says that a rollback would not undo.
func foretellLoader(plan *patchset.Plan) {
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
