package patches

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/api"
)

// deriveUndo reconstructs the rollback steps for a patch set that an agent up to 1.0.0 has installed. Those agents did not write
// fileUndo. The function combines their record of the replaced versions with the plan of the last install attempt.
func (p *Installer) deriveUndo(job *install.Job, set, before *versions.Record) (undo []patchset.Undo, err error) {
	back, err := p.patchJob(job, *before, true)
	if err != nil {
		return nil, err
	}
	forth, err := p.patchJob(job, *set, false)
	if err != nil {
		return nil, err
	}
	var planned []api.PackageChange
	if plan, err := forth.Plan(); err == nil { // the earliest agents stored no plan
		planned = slices.Concat(plan.All(), plan.Unneeded)
	}
	for _, c := range planned {
		u := patchset.Inverse(c)
		u.Manual = c.Version == "" // the old mark of a removed package is unknown; manual protects it from autoremove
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

// deriveBreakage creates the record of broken services if an agent up to 1.0.0 installed the last patch set and that install
// failed. Those agents kept no such record. The function compares the services that ran before that set with those that run now.
func (p *Installer) deriveBreakage(ctx context.Context, job *install.Job) error {
	_, err := os.Stat(p.store.Path(job.New.Name, fileBreakage))
	failed := job.Old != nil && job.Old.Unproven
	if failed && errors.Is(err, fs.ErrNotExist) {
		return p.recordBreakage(ctx, job.Old)
	}
	return nil
}

// planIfMissing makes a plan if an older agent began this install without storing one. That happens when a patch set
// upgrades the agent's own package.
func (p *Installer) planIfMissing(ctx context.Context, job *install.Job) error {
	manager, work, err := p.managerAndJob(job)
	if err != nil {
		return err
	}
	if _, err := work.Plan(); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := transaction.Wait(ctx, p.transactionDir(job)); err != nil {
		return err
	}
	_, err = manager.Prepare(ctx, work, &job.Out)
	return err
}
