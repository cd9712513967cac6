package patches

import (
	"context"
	"errors"
	"slices"
	"strings"

	"redflag/agent/install"
	"redflag/agent/packages"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/api"
)

// When a package fails to install, dpkg is left with unfinished work or unmet dependencies, and apt refuses to
// install anything. The agent then rolls back as much of the patch set as it takes to repair that.

// rollBackFailedOnly handles a failure that concerns only some packages: it rolls those back, and leaves the others
// upgraded. It normally returns a partialError that describes the resulting state.
func (p *Installer) rollBackFailedOnly(ctx context.Context, job *install.Job, manager packages.Manager, work *patchset.Job) error {
	if len(job.Broken) == 0 && !stoppedHalfWay(ctx, manager, work) {
		return errUpgradedStay
	}
	var err error
	if !job.IsRollback {
		err = p.rollBackBroken(ctx, job, manager)
	}
	if !errors.Is(err, transaction.ErrDetached) {
		err = p.removeBrokenNewPackages(ctx, job, manager, work, err)
	}
	switch {
	case errors.Is(err, transaction.ErrDetached):
		return err
	case len(job.Broken) > 0:
		return p.describePartialRollback(ctx, job, manager, err)
	case err != nil:
		return partialError(errUpgradedStay.Error() + ", and apt needs a repair: " + err.Error())
	}
	return errUpgradedStay
}

// stoppedHalfWay reports whether dpkg has made some changes of the plan, and not others.
func stoppedHalfWay(ctx context.Context, manager packages.Manager, work *patchset.Job) bool {
	if _, ok := manager.Patcher.(packages.DpkgUser); !ok {
		return false
	}
	result, err := manager.Observe(ctx, work)
	return err == nil && len(result.Failed) > 0 && result.Installed+len(result.Removals) > 0
}

// rollBackBroken downgrades the packages that failed to install. If further packages must be downgraded together with those, the
// function adds them to job.Broken and saves the job in the journal.
func (p *Installer) rollBackBroken(ctx context.Context, job *install.Job, manager packages.Manager) error {
	work, err := p.patchJob(job, *job.Old, true)
	if err != nil {
		return err
	}
	if err := p.fillRollbackJob(ctx, job, manager, work); err != nil {
		return err
	}
	work.InPart = true
	work.Broken = job.Broken
	plan, err := p.planRollback(ctx, job, manager, work)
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
	err = p.configuration(job, manager).RollBack(ctx, &job.New, plan.Changes, func() error { return p.runRollback(ctx, job, manager, work) })
	return errors.Join(err, whyKept(plan))
}

// findBroken lets the package manager finish its pending work, and then records the packages that are still
// unfinished in job.Broken. Without that first step, an interrupted dpkg would leave many healthy packages looking
// broken.
func (p *Installer) findBroken(ctx context.Context, job *install.Job, manager packages.Manager, work *patchset.Job) error {
	if len(job.Broken) > 0 { // the broken packages were recorded before the agent restarted
		return nil
	}
	stopped, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	if err := transaction.Wait(stopped, p.transactionDir(job)); err != nil {
		return err
	}
	if err := p.finishPending(ctx, job, manager); errors.Is(err, transaction.ErrDetached) {
		return err
	}
	broken, waiting, err := unfinishedInPlan(ctx, manager, work)
	if err != nil {
		return err
	}
	job.Broken = broken
	if len(broken) == 0 {
		job.Broken = waiting
	}
	return job.Save(&job.Progress)
}

// describePartialRollback returns a partialError that lists which of the failed packages were rolled back, and which
// are still half-installed. cause is the reason why some could not be rolled back, or nil.
func (p *Installer) describePartialRollback(ctx context.Context, job *install.Job, manager packages.Manager, cause error) error {
	if err := p.finishPending(ctx, job, manager); errors.Is(err, transaction.ErrDetached) {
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

// unfinishedInPlan returns the half-installed packages that belong to this patch set's plan. Other half-installed
// packages are left out, because the patch set must not touch them.
func unfinishedInPlan(ctx context.Context, manager packages.Manager, work *patchset.Job) (broken, waiting []api.PackageChange, err error) {
	broken, waiting, err = manager.Unfinished(ctx)
	if err != nil || len(broken)+len(waiting) == 0 {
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

// removeBrokenNewPackages uninstalls half-installed packages that have no previous version to return to, such as a new kernel.
// cause is the error of the rollback so far, or nil. cause is returned if removing the packages is not safe.
func (p *Installer) removeBrokenNewPackages(ctx context.Context, job *install.Job, manager packages.Manager, work *patchset.Job, cause error) error {
	broken, waiting, err := unfinishedInPlan(ctx, manager, work)
	left := slices.Concat(broken, waiting)
	if err != nil || len(left) == 0 {
		return errors.Join(cause, err)
	}
	if slices.ContainsFunc(left, func(c api.PackageChange) bool { return c.Installed != "" }) {
		return cause // an upgraded package is unfinished too, and may depend on the new ones
	}
	var removals []api.PackageChange
	for _, c := range left {
		removals = append(removals, patchset.Inverse(c).PackageChange)
	}
	return p.keepingBootable(job, removals, func() error { return p.run(ctx, job, manager.Remove(left, job.StepTimeout())) })
}
