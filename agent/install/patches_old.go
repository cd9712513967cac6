package install

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"

	"redflag/agent/packages/patchset"
	"redflag/agent/versions"
	"redflag/api"
)

// deriveUndo stands in for fileUndo, which agents up to 1.0.0 have not written. Their record has the replaced versions, and
// the plan of their last try has the other changes.
func (p *patchInstaller) deriveUndo(job *Job, set, before *versions.Record) (undo []patchset.Undo, err error) {
	back, err := p.patchJob(job, *before, true)
	if err != nil {
		return nil, err
	}
	forth, err := p.patchJob(job, *set, false)
	if err != nil {
		return nil, err
	}
	var planned []api.PackageChange
	if plan, err := forth.Plan(); err == nil { // the first agents have kept none
		planned = slices.Concat(plan.All(), plan.Unneeded)
	}
	for _, c := range planned {
		u := patchset.Inverse(c)
		u.Manual = c.Version == "" // the mark of a removed package is not known, and autoremove spares a manual one
		undo = append(undo, u)
	}
	for _, old := range back.Set.Packages {
		for _, x := range forth.Set.Packages {
			c := api.PackageChange{Name: old.Name, Arch: old.Arch, Installed: old.Version, Version: x.Version}
			if x.Name == old.Name && patchset.SameArch(x.Arch, old.Arch) && !patchset.Has(planned, c) {
				undo = append(undo, patchset.Inverse(c))
			}
		}
	}
	return undo, nil
}

// deriveHarm stands in for fileHarm, which agents up to 1.0.0 have not written. If their last set has failed, its
// record says what ran before.
func (p *patchInstaller) deriveHarm(ctx context.Context, job *Job) error {
	_, err := os.Stat(p.store.Path(job.New.Name, fileHarm))
	failed := job.Old != nil && job.Old.Unproven
	if failed && errors.Is(err, fs.ErrNotExist) {
		return p.noteHarm(ctx, job.Old)
	}
	return nil
}
