package patches

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/packages"
	"redflag/agent/packages/debian"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/base/telemetry"
)

// A release upgrade is a patch set that cannot be rolled back. After a failure its packages stay, and a retry
// continues the upgrade.

// firstPlanPath returns the path of the file that keeps the original plan of a release upgrade across retries, or ""
// for an ordinary patch set.
func (p *Installer) firstPlanPath(artifact string, set *api.PatchSet) string {
	if set.Upgrade == nil {
		return ""
	}
	return p.store.Path(artifact, "upgrade-"+set.Upgrade.To+".json")
}

// isAlreadyUpgraded reports whether the set is a release upgrade that the machine has already completed.
func (p *Installer) isAlreadyUpgraded(work *patchset.Job) bool {
	if work.Set.Upgrade == nil || p.host.Machine.Codename() != work.Set.Upgrade.To {
		return false
	}
	_, err := os.Stat(work.FirstPlan)
	return errors.Is(err, fs.ErrNotExist)
}

// checkUpgrader returns an error if the set is a release upgrade, and the package manager does not support those.
func (p *Installer) checkUpgrader(manager packages.Manager, set *api.PatchSet) error {
	if _, ok := manager.Patcher.(packages.Upgrader); ok || set.Upgrade == nil {
		return nil
	}
	upgrade := debian.Upgrade{System: p.host.Machine.System, From: set.Upgrade.From, To: set.Upgrade.To}
	return api.Failf(api.ErrorRefused, "%w", cmp.Or(upgrade.Supported(), errors.New("a release upgrade needs apt")))
}

// checkUpgradeAllowed sets job.Upgrade, and returns an error if the set is a release upgrade that is not allowed or
// no longer needed.
func (p *Installer) checkUpgradeAllowed(job *install.Job, manager packages.Manager, work *patchset.Job) error {
	job.Upgrade = work.Set.Upgrade != nil
	switch {
	case !job.Upgrade:
		return nil
	case job.IsRollback || job.Earlier:
		return api.Failf(api.ErrorNoPrevious, "a rollback cannot lead to %s, which is a release upgrade", job.New.Version)
	case work.Confined:
		return api.Failf(api.ErrorRefused, "a key for patch sets only may not change the machine's repositories; approve the upgrade with another key")
	case p.isAlreadyUpgraded(work):
		return skipOtherRelease(job, work)
	}
	return p.checkUpgrader(manager, work.Set)
}

// CheckRollback returns an error if the version r is a release upgrade, which cannot be rolled back. r may be nil.
func (p *Installer) CheckRollback(r *versions.Record) error {
	if r == nil || r.Install.Kind() != api.InstallPatches {
		return nil
	}
	set, _ := readSet(p.store.Files(r, r.FileName)) // errors are ignored here, because the rollback reports an unreadable file itself
	if set == nil || set.Upgrade == nil {
		return nil
	}
	return api.Failf(api.ErrorNoPrevious, "%s is the upgrade to %s, which has no rollback; restore a snapshot or a backup of the machine", r.Version, set.Upgrade.To)
}

// forgetPreviousSet records that the job has no previous version to roll back to. It is used for a release upgrade,
// after which the patch sets of the old release are useless.
func (p *Installer) forgetPreviousSet(job *install.Job) error {
	job.Old = nil
	job.New.Previous = ""
	return p.store.SaveRecord(job.New)
}

// upgradeRelease switches the machine's repositories to the new release, and then upgrades its packages.
func (p *Installer) upgradeRelease(ctx context.Context, job *install.Job) error {
	manager, work, err := p.managerAndJob(job)
	if err != nil {
		return err
	}
	m, ok := manager.Patcher.(packages.Upgrader)
	if !ok {
		return p.checkUpgrader(manager, work.Set)
	}
	if !job.Switched {
		if err := m.SwitchSources(ctx, work); err != nil {
			return err
		}
		job.Switched = true
		if err := job.Save(&job.Progress); err != nil {
			return err
		}
	}
	err = p.changePackages(ctx, job)
	if err != nil && !errors.Is(err, transaction.ErrDetached) {
		err = p.retryUpgrade(ctx, job, err)
	}
	if err != nil {
		return err
	}
	if err := m.HandOverLists(ctx, work); err != nil {
		job.Log.Warn("package lists of the new release not kept; the next refresh fetches them", telemetry.KeyError, err)
	}
	return nil
}

// retryUpgrade plans and runs the rest of a release upgrade once more, after it has failed with cause. That often
// helps if dpkg was killed, or if a package was configured too early.
func (p *Installer) retryUpgrade(ctx context.Context, job *install.Job, cause error) error {
	job.Log.Warn("release upgrade failed, trying the rest", telemetry.KeyError, cause)
	if err := p.planRemainingWork(ctx, job); err != nil {
		return fmt.Errorf("%w; %w", cause, err)
	}
	return p.runPackageManager(ctx, job)
}

// handleFailedUpgrade returns the error that describes a failed release upgrade, whose packages are never rolled
// back. If the machine is unhealthy, it also arranges the return to the previous kernel.
func (p *Installer) handleFailedUpgrade(ctx context.Context, job *install.Job) error {
	if needsFullRollback(job) {
		if err := p.beginKernelRollback(ctx, job); err != nil {
			return err
		}
	}
	state := "a release upgrade has no rollback, so the new packages stay"
	if keepsKernelPinned(job) || (needsFullRollback(job) && job.Trial.New != "") {
		state += ", with the kernel " + job.Trial.Previous
	}
	return partialError(state + "; fix the cause, then retry to finish it")
}

// keepsKernelPinned reports whether GRUB must keep booting the old kernel until the next patch set. That is so if a release
// upgrade has failed before the new kernel's trial boot, because the new kernel may then lack an initramfs.
func keepsKernelPinned(job *install.Job) bool {
	return job.Upgrade && job.Cause != nil && job.Trial.Previous != "" && job.Trial.New == ""
}
