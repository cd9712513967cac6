package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"redflag/agent/boot"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/rpm"
	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/kernelname"
	"redflag/internal/telemetry"
)

// A package manager can succeed, and leave a kernel that cannot boot: rpm only warns of a failed script, and an
// initramfs is no file of a package. So no reboot begins without a look at the files that it will load.

// bootFiles is what /boot had before patch sets changed it.
type bootFiles struct {
	// Working are the sizes of the running kernel's files, as first seen in the boot BootID.
	Working boot.Sizes `json:"working"`
	BootID  string     `json:"boot_id"`
	// Damaged is the release of a default kernel that could not boot even before the last set.
	Damaged string `json:"damaged,omitempty"`
}

// noteBootFiles records bootFiles before a set or a rollback changes packages.
func (p *patchInstaller) noteBootFiles(job *Job) error {
	r, _ := p.restarts(job.New.Name) // a damaged file is replaced
	was := r.Files
	r.Files = bootFiles{Working: p.workingSizes(job)}
	r.Files.BootID, _ = p.host.BootID() // without one the machine does not restart
	if next := p.defaultKernel(); next.Damage(r.Files.Working) != "" {
		r.Files.Damaged = next.Release
	}
	if r.Files == was {
		return nil
	}
	return durable.WriteJSON(p.store.Path(job.New.Name, fileRestarts), r)
}

// workingSizes returns the sizes of the files with which the machine has booted.
func (p *patchInstaller) workingSizes(job *Job) boot.Sizes {
	r, _ := p.restarts(job.New.Name) // without the file, /boot tells
	if now, err := p.host.BootID(); err == nil && now == r.Files.BootID {
		return r.Files.Working
	}
	return p.grub().Held(p.host.Machine.RunningKernel()).Sizes()
}

// defaultKernel returns the kernel that the machine boots unless GRUB is held.
func (p *patchInstaller) defaultKernel() boot.Kernel {
	return p.grub().Installed(cmp.Or(p.grub().Default(), p.host.Machine.NewestKernel()))
}

// cannotBoot returns an error if a kernel is evidently damaged.
func (p *patchInstaller) cannotBoot(job *Job, k boot.Kernel) error {
	damage := k.Damage(p.workingSizes(job))
	if damage == "" {
		return nil
	}
	return fmt.Errorf("the kernel %s cannot boot: %s", k.Release, damage)
}

// stayUp returns the failure of a job that leaves its reboot out.
func stayUp(why error) error {
	return api.Failf(api.ErrorBoot, "%w, so the machine has not rebooted; check the free space in /boot, "+
		"rebuild the initramfs or reinstall that kernel if it is still installed, and retry", why)
}

// checkDefaultKernel returns an error if the default kernel cannot boot. Damage that is new rolls the set back like a failed
// trial, so that a power cut does not start that kernel either. Older damage only matters if the set reboots.
func (p *patchInstaller) checkDefaultKernel(job *Job, reboots bool) error {
	next := p.defaultKernel()
	err := p.cannotBoot(job, next)
	staysHeld := p.grub().Rejects() && !job.ForKernel
	switch {
	case err == nil:
		return nil
	case !p.wasDamaged(job, next):
		p.rejectDamaged(job, next, err)
	case !reboots || staysHeld:
		return nil
	}
	job.Restart = RestartNone
	return stayUp(err)
}

// wasDamaged reports whether a kernel could not boot even before the job.
func (p *patchInstaller) wasDamaged(job *Job, k boot.Kernel) bool {
	r, _ := p.restarts(job.New.Name) // without the file, all damage counts as new
	return r.Files.Damaged == k.Release
}

// rejectDamaged is rejectAll for a kernel that the job has left unable to boot.
func (p *patchInstaller) rejectDamaged(job *Job, k boot.Kernel, damage error) {
	job.rejectAll(k)
	if job.Kept || job.Upgrade {
		return
	}
	if err := p.blameDamage(job, k, damage); err != nil { // all changes are then suspect
		job.Log.Warn("packages of the damaged kernel not recorded", telemetry.KeyError, err)
	}
}

// blameDamage counts the plan's packages of a kernel as failed, so that the other updates of the set are not blocked.
func (p *patchInstaller) blameDamage(job *Job, k boot.Kernel, damage error) error {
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

// scriptFailed reports whether the job has installed a kernel although one of its scripts has failed, as rpm does.
func (p *patchInstaller) scriptFailed(job *Job, k boot.Kernel) bool {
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

// rejectAll makes a job roll its whole set back. A held GRUB stays so if the kernel cannot be removed.
func (j *Job) rejectAll(k boot.Kernel) {
	j.Trial.Failed = true
	if j.Trial.Previous != "" {
		j.Trial.New = k.Release
	}
}

// escalate reports whether a failed install has left a machine that would not boot again. If so, the job now rolls the
// whole set back.
func (p *patchInstaller) escalate(ctx context.Context, job *Job) bool {
	if job.Kept || job.Upgrade || job.Old == nil || job.undoesAll() {
		return false
	}
	next := p.defaultKernel()
	why := p.cannotBoot(job, next)
	switch {
	case why != nil && !p.wasDamaged(job, next):
		p.rejectDamaged(job, next, why)
		why = stayUp(why)
	case p.scriptFailed(job, next):
		job.rejectAll(next)
		why = fmt.Errorf("the kernel %s may lack a driver, and must not start at the next boot", next.Release)
	case p.mixesLoaders(ctx, job):
		job.Trial.Failed = true
		why = errors.New("the firmware may refuse a boot loader that is updated in part")
	default:
		return false
	}
	job.Cause = &api.Failure{Class: job.Cause.Class, Message: clip(job.Cause.Message + "; " + why.Error())}
	if err := job.Save(&job.Progress); err != nil { // after a crash, the agent finds the same reason again
		job.Log.Warn("rollback of the whole set not journalled", telemetry.KeyError, err)
	}
	return true
}

// checkReturn implements returnChecker. If the kernel to return to is damaged, the running one stays the default.
func (p *patchInstaller) checkReturn(ctx context.Context, job *Job) error {
	next := p.defaultKernel()
	if job.Trial.Previous != "" {
		next = p.grub().Held(job.Trial.Previous)
	} else if p.grub().Rejects() { // GRUB stays on a kernel that has booted since
		return nil
	}
	err := p.cannotBoot(job, next)
	if err == nil {
		return nil
	}
	if p.leavesKernel(job) {
		job.Trial = Trial{Failed: job.Trial.Failed}
		p.endHold(ctx, job)
	}
	job.Restart = RestartNone
	return stayUp(err)
}
