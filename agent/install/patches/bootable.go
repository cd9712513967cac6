package patches

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"redflag/agent/host/boot"
	"redflag/agent/install"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/rpm"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/distro/kernelname"
)

// A package manager can succeed and still leave a kernel that cannot boot: rpm only warns about a failed script, and
// no package owns the initramfs. So the files in /boot are checked before every reboot.

// bootFiles describes the state of /boot before patch sets changed it.
type bootFiles struct {
	// Working holds the sizes of the running kernel's files, as they were first seen during the boot BootID.
	Working boot.Sizes `json:"working"`
	BootID  string     `json:"boot_id"`
	// Damaged is the release of the default kernel if it was already unbootable before the last patch set.
	Damaged string `json:"damaged,omitempty"`
}

// recordBootFiles saves the sizes of the running kernel's files, and whether the default kernel is already damaged.
// It is called before packages change, so that new damage can be recognised later.
func (p *Installer) recordBootFiles(job *install.Job) error {
	r, _ := p.readRebootRecord(job.New.Name) // an unreadable file is overwritten below
	was := r.Files
	r.Files = bootFiles{Working: p.bootedFileSizes(job)}
	r.Files.BootID, _ = p.host.BootID() // errors are ignored, because without a boot ID the machine is never rebooted
	if next := p.defaultKernel(); next.Damage(r.Files.Working) != "" {
		r.Files.Damaged = next.Release
	}
	if r.Files == was {
		return nil
	}
	return durable.WriteJSON(p.store.Path(job.New.Name, fileReboots), r)
}

// bootedFileSizes returns the sizes of the kernel and initramfs files with which the machine has booted.
func (p *Installer) bootedFileSizes(job *install.Job) boot.Sizes {
	r, _ := p.readRebootRecord(job.New.Name) // if the record is missing, the files in /boot are measured
	if now, err := p.host.BootID(); err == nil && now == r.Files.BootID {
		return r.Files.Working
	}
	return p.grub().Held(p.host.Machine.RunningKernel()).Sizes()
}

// defaultKernel returns the kernel that GRUB boots by default. It ignores a kernel that the agent has temporarily told GRUB to
// boot.
func (p *Installer) defaultKernel() boot.Kernel {
	return p.grub().Installed(cmp.Or(p.grub().Default(), p.host.Machine.NewestKernel()))
}

// checkBootable returns an error if the files of a kernel are missing or evidently damaged.
func (p *Installer) checkBootable(job *install.Job, k boot.Kernel) error {
	damage := k.Damage(p.bootedFileSizes(job))
	if damage == "" {
		return nil
	}
	return fmt.Errorf("the kernel %s cannot boot: %s", k.Release, damage)
}

// rebootSkippedError returns the failure that is reported when the reboot is skipped because the kernel cannot boot.
func rebootSkippedError(why error) error {
	return api.Failf(api.ErrorBoot, "%w, so the machine has not rebooted; check the free space in /boot, "+
		"rebuild the initramfs or reinstall that kernel if it is still installed, and retry", why)
}

// checkDefaultKernel returns an error if the default kernel cannot boot. If this patch set caused the damage, the
// whole set is rolled back, so that an unplanned reboot cannot start that kernel. Older damage is an error only if
// the job is about to reboot.
func (p *Installer) checkDefaultKernel(job *install.Job, reboots bool) error {
	next := p.defaultKernel()
	err := p.checkBootable(job, next)
	staysHeld := p.grub().Rejects() && !job.ForKernel
	switch {
	case err == nil:
		return nil
	case !p.wasDamaged(job, next):
		p.rejectDamagedKernel(job, next, err)
	case !reboots || staysHeld:
		return nil
	}
	job.Restart = install.RestartNone
	return rebootSkippedError(err)
}

// wasDamaged reports whether a kernel was already unbootable before the job.
func (p *Installer) wasDamaged(job *install.Job, k boot.Kernel) bool {
	r, _ := p.readRebootRecord(job.New.Name) // if the record is missing, all damage counts as new
	return r.Files.Damaged == k.Release
}

// rejectDamagedKernel marks the whole patch set for rollback, because the set has left the kernel k unbootable. It records that
// kernel's packages as the cause.
func (p *Installer) rejectDamagedKernel(job *install.Job, k boot.Kernel, damage error) {
	requireFullRollback(job, k)
	if job.IsRollback || job.Upgrade {
		return
	}
	if err := p.blameKernelPackages(job, k, damage); err != nil { // without this record, all packages of the set count as suspect
		job.Log.Warn("packages of the damaged kernel not recorded", telemetry.KeyError, err)
	}
}

// blameKernelPackages records the packages of the kernel k as failed. The nodes then block only these packages, and not the other
// updates of the patch set.
func (p *Installer) blameKernelPackages(job *install.Job, k boot.Kernel, damage error) error {
	work, plan, err := p.storedPlan(job)
	if err != nil {
		return err
	}
	faults := plan.Faults
	for _, c := range packagesOf(k, plan) {
		if _, blamed := plan.FaultOf(c.Name); !blamed {
			faults = append(faults, patchset.Fault{Name: c.Name, Reason: damage.Error(), Script: true})
		}
	}
	return work.Blame(faults)
}

// kernelScriptFailed reports whether an install script of one of the kernel's packages has failed. rpm installs the
// package regardless.
func (p *Installer) kernelScriptFailed(job *install.Job, k boot.Kernel) bool {
	_, plan, err := p.storedPlan(job)
	return err == nil && slices.ContainsFunc(packagesOf(k, plan), func(c api.PackageChange) bool {
		fault, _ := plan.FaultOf(c.Name)
		return fault.Script
	})
}

// packagesOf returns the packages of a kernel that a plan installs.
func packagesOf(k boot.Kernel, plan *patchset.Plan) []api.PackageChange {
	version := kernelname.Parse(k.Release).Version
	return slices.DeleteFunc(plan.All(), func(c api.PackageChange) bool {
		belongs := kernelname.VersionOf(c.Name) == version || rpm.IsRelease(c.Version, c.Arch, k.Release)
		return version == "" || c.Version == "" || !belongs
	})
}

// requireFullRollback marks the whole patch set for rollback because of the kernel k. If the agent has pinned GRUB to the
// previous kernel, GRUB keeps booting that kernel for as long as k is installed.
func requireFullRollback(job *install.Job, k boot.Kernel) {
	job.Trial.Failed = true
	if job.Trial.Previous != "" {
		job.Trial.New = k.Release
	}
}

// widenRollbackIfUnbootable checks whether a failed install has left a machine that might not boot again. If so, it
// marks the whole patch set for rollback, instead of only the failed packages, and returns true.
func (p *Installer) widenRollbackIfUnbootable(ctx context.Context, job *install.Job) bool {
	canRollBack := !job.IsRollback && !job.Upgrade && job.Old != nil
	if !canRollBack || needsFullRollback(job) {
		return false
	}
	next := p.defaultKernel()
	why := p.checkBootable(job, next)
	switch {
	case why != nil && !p.wasDamaged(job, next):
		p.rejectDamagedKernel(job, next, why)
		why = rebootSkippedError(why)
	case p.kernelScriptFailed(job, next):
		requireFullRollback(job, next)
		why = fmt.Errorf("the kernel %s may lack a driver, and must not start at the next boot", next.Release)
	case p.hasMixedLoaders(ctx, job):
		job.Trial.Failed = true
		why = errors.New("the firmware may refuse a boot loader that is updated in part")
	default:
		return false
	}
	job.Cause = &api.Failure{Class: job.Cause.Class, Message: install.ClipCause(job.Cause.Message + "; " + why.Error())}
	if err := job.Save(&job.Progress); err != nil { // not fatal: after a crash the agent comes to the same decision again
		job.Log.Warn("rollback of the whole set not journalled", telemetry.KeyError, err)
	}
	return true
}

// CheckOldKernel returns an error if the kernel into which a rollback would reboot
// is damaged. The reboot is then skipped, and the running kernel stays the default.
func (p *Installer) CheckOldKernel(ctx context.Context, job *install.Job) error {
	p.repairFirmware(job)
	next := p.defaultKernel()
	if job.Trial.Previous != "" {
		next = p.grub().Held(job.Trial.Previous)
	} else if p.grub().Rejects() { // GRUB is pinned to a kernel that is known to boot
		return nil
	}
	err := p.checkBootable(job, next)
	if err == nil {
		return nil
	}
	if p.mustRebootToOldKernel(job) {
		job.Trial = install.Trial{Failed: job.Trial.Failed}
		p.unpinKernel(ctx, job)
	}
	job.Restart = install.RestartNone
	return rebootSkippedError(err)
}
