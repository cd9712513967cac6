package install

import (
	"context"
	"errors"
	"slices"
	"strings"

	"redflag/agent/packages"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/api"
)

// When a package fails to install, dpkg is left with work that it cannot finish, or with unmet dependencies. apt then
// installs nothing, so the agent undoes as much of the set as it takes to repair that.

// restorePart is restore after a failure that says nothing against the other packages of the set.
func (p *patchInstaller) restorePart(ctx context.Context, job *Job, manager packages.Manager, work *patchset.Job) error {
	if len(job.Broken) == 0 && !stoppedHalfWay(ctx, manager, work) {
		return errUpgradedStay
	}
	var err error
	if !job.Kept {
		err = p.backBroken(ctx, job, manager)
	}
	if !errors.Is(err, transaction.ErrDetached) {
		err = p.drop(ctx, job, manager, work, err)
	}
	switch {
	case errors.Is(err, transaction.ErrDetached):
		return err
	case len(job.Broken) > 0:
		return p.undone(ctx, job, manager, err)
	case err != nil:
		return partialError(errUpgradedStay.Error() + ", and apt needs a repair: " + err.Error())
	}
	return errUpgradedStay
}

// stoppedHalfWay reports whether dpkg has made some changes of the plan, and not others.
func stoppedHalfWay(ctx context.Context, manager packages.Manager, work *patchset.Job) bool {
	if _, ok := manager.(packages.DpkgUser); !ok {
		return false
	}
	result, err := manager.Observe(ctx, work)
	return err == nil && len(result.Failed) > 0 && result.Installed+len(result.Removals) > 0
}

// backBroken undoes the broken packages, and journals those that it has to take along as broken too.
func (p *patchInstaller) backBroken(ctx context.Context, job *Job, manager packages.Manager) error {
	work, err := p.patchJob(job, *job.Old, true)
	if err != nil {
		return err
	}
	if err := p.invert(ctx, job, manager, work); err != nil {
		return err
	}
	work.InPart, work.Broken = true, job.Broken
	plan, err := p.planBack(ctx, job, manager, work)
	if err != nil {
		return err
	}
	if len(plan.Changes) == 0 {
		return whyKept(plan)
	}
	for _, c := range plan.Changes {
		job.Broken = patchset.Merge(job.Broken, []api.PackageChange{patchset.Inverse(c).PackageChange})
	}
	if err := job.Save(&job.Progress); err != nil {
		return err
	}
	err = p.configuration(job, manager).rollBack(ctx, &job.New, plan.Changes, func() error { return p.runBack(ctx, job, manager, work) })
	return errors.Join(err, whyKept(plan))
}

// findBroken journals the packages that are still broken after the package manager has had the chance to
// finish them. An interrupted dpkg leaves many healthy packages that only wait for their turn, or for a
// broken one.
func (p *patchInstaller) findBroken(ctx context.Context, job *Job, manager packages.Manager, work *patchset.Job) error {
	if len(job.Broken) > 0 { // an earlier run of the agent is undoing them
		return nil
	}
	stopped, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	if err := transaction.Wait(stopped, p.transactionDir(job)); err != nil {
		return err
	}
	if err := p.finish(ctx, job, manager); errors.Is(err, transaction.ErrDetached) {
		return err
	}
	broken, waiting, err := unfinished(ctx, manager, work)
	if err != nil {
		return err
	}
	if job.Broken = broken; len(broken) == 0 {
		job.Broken = waiting
	}
	return job.Save(&job.Progress)
}

// undone looks at the broken packages, and returns a partialError that says what has become of each. cause is
// why some could not be undone, or nil.
func (p *patchInstaller) undone(ctx context.Context, job *Job, manager packages.Manager, cause error) error {
	if err := p.finish(ctx, job, manager); errors.Is(err, transaction.ErrDetached) {
		return err
	}
	broken, waiting, err := manager.Unfinished(ctx)
	if err != nil {
		return err
	}
	installed, err := manager.Packages(ctx)
	if err != nil {
		return err
	}
	var back, half, notes []string
	for _, c := range job.Broken {
		switch name := strings.TrimSpace(c.Name + " " + c.Version); {
		case patchset.Has(broken, c) || patchset.Has(waiting, c):
			half = append(half, name)
		case !slices.ContainsFunc(installed, func(have api.Package) bool { return have.Name == c.Name && have.Version == c.Version }):
			back = append(back, name)
		}
	}
	if len(back) > 0 {
		notes = append(notes, "undone: "+strings.Join(back, ", "))
	}
	if len(half) > 0 {
		notes = append(notes, "still installed half-way: "+strings.Join(half, ", "))
	}
	if len(half) > 0 && cause != nil {
		notes = append(notes, "the versions before could not be restored: "+cause.Error())
	}
	return partialError(strings.Join(append(notes, "the other packages stay upgraded"), "; "))
}

// unfinished returns the plan's changes that stopped half-way. The patch set must not remove
// other broken packages.
func unfinished(ctx context.Context, manager packages.Manager, work *patchset.Job) (broken, waiting []api.PackageChange, err error) {
	if broken, waiting, err = manager.Unfinished(ctx); err != nil || len(broken)+len(waiting) == 0 {
		return nil, nil, err
	}
	plan, err := work.Plan()
	if err != nil {
		return nil, nil, err
	}
	planned := func(left []api.PackageChange) []api.PackageChange {
		return slices.DeleteFunc(plan.All(), func(c api.PackageChange) bool { return !patchset.Has(left, c) })
	}
	return planned(broken), planned(waiting), nil
}

// drop removes new packages that are still half-installed, such as a kernel: they have no previous
// version. cause is why the packages could not be rolled back, or nil.
func (p *patchInstaller) drop(ctx context.Context, job *Job, manager packages.Manager, work *patchset.Job, cause error) error {
	broken, waiting, err := unfinished(ctx, manager, work)
	left := slices.Concat(broken, waiting)
	if err != nil || len(left) == 0 {
		return errors.Join(cause, err)
	}
	if slices.ContainsFunc(left, func(c api.PackageChange) bool { return c.Installed != "" }) {
		return cause // an upgraded package may need the new ones
	}
	return p.run(ctx, job, manager.Remove(left, job.timeout()))
}
