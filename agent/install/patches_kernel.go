package install

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"redflag/agent/packages"
	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/kernelname"
)

// fileKernel is in the record of the versions before a patch set, and has the release of the kernel that ran then.
const fileKernel = "kernel.json"

// kernelInUse is why the package manager does not remove a kernel.
const kernelInUse = "one of its packages is needed, on hold, marked as manual or changed"

// kernelBefore returns the content of fileKernel, or "".
func (p *patchInstaller) kernelBefore(before *versions.Record) (release string) {
	if before == nil { // a release upgrade has no such record
		return ""
	}
	_ = durable.ReadJSON(p.store.Files(before, fileKernel), api.MaxPatchSet, &release) // agents up to 1.0.0 have written none
	return release
}

// mayRestartBack reports whether both the patch set and the agent allow a rollback to restart the machine.
func (j *Job) mayRestartBack() bool {
	set, _ := j.setAndBefore()
	return !j.NoReboot && !j.KernelWaits && set.Install != nil && (set.Install.Reboot == api.RebootIfNeeded || set.Install.Reboot == api.RebootAlways)
}

// whyKernelStays says why a rollback must not remove the running kernel, or "".
func (p *patchInstaller) whyKernelStays(job *Job) string {
	_, before := job.setAndBefore()
	m := p.host.Machine
	switch old := p.kernelBefore(before); {
	case job.KernelWaits:
		return "its reboot waits for the maintenance window"
	case !job.mayRestartBack():
		return "the patch set or the agent allows no reboot"
	case old == "" || old == m.RunningKernel():
		if !m.HasOlderKernel() {
			return "the machine has no older kernel with its initrd and modules"
		}
	case !m.HasKernel(old):
		return "the previous kernel " + old + " is no longer installed"
	default:
		if err := p.cannotBoot(job, p.grub().Installed(old)); err != nil {
			return err.Error()
		}
	}
	return ""
}

// removesRunningKernel goes by the name: Debian's packages of a kernel's image and modules have its release in theirs.
func (p *patchInstaller) removesRunningKernel(u patchset.Undo) bool {
	release := p.host.Machine.RunningKernel()
	return u.Version == "" && release != "" && strings.Contains(u.Name, "-"+release)
}

// spareKernels returns todo without the removals of the kernels that stay. foreign is from remaining.
func (p *patchInstaller) spareKernels(job *Job, todo []patchset.Undo, foreign []api.PackageChange) []patchset.Undo {
	stays := map[string]bool{}
	for _, c := range foreign {
		stays[kernelname.VersionOf(c.Name)] = true
	}
	if p.leavesKernel(job) || p.whyKernelStays(job) != "" {
		stays[kernelname.Parse(p.host.Machine.RunningKernel()).Version] = true
		todo = slices.DeleteFunc(todo, p.removesRunningKernel)
	}
	delete(stays, "")
	return slices.DeleteFunc(todo, func(u patchset.Undo) bool { return u.Version == "" && stays[kernelname.VersionOf(u.Name)] })
}

// runningKernel reports whether the job's patch set has added the running kernel, and whether that has been removed since.
// It asks dpkg, because a plan has only the work of the last try.
func (p *patchInstaller) runningKernel(ctx context.Context, job *Job) (added, removed bool, err error) {
	set, before := job.setAndBefore()
	m, ok := p.host.Machine.Manager().(packages.DpkgUser)
	if !ok {
		return p.runningKernelRPM(ctx, job)
	}
	if set == nil || before == nil {
		return false, false, nil
	}
	undo, err := p.undoOf(job, set, before)
	undo = slices.DeleteFunc(undo, func(u patchset.Undo) bool { return !p.removesRunningKernel(u) || !kernelname.IsImage(u.Name) })
	if err != nil || len(undo) == 0 {
		return false, false, err
	}
	installed, err := m.Database().Packages(ctx)
	if err != nil {
		return false, false, err
	}
	return true, slices.ContainsFunc(undo, func(u patchset.Undo) bool {
		return !slices.ContainsFunc(installed, func(x dpkg.Package) bool { return x.Name == u.Name && x.Status.Complete() })
	}), nil
}

// runsUndoneBuild reports whether the job's patch set has upgraded the running kernel under its old name, and the machine
// still runs that build although the package is back at its previous version.
func (p *patchInstaller) runsUndoneBuild(ctx context.Context, job *Job) bool {
	set, before := job.setAndBefore()
	m, ok := p.host.Machine.Manager().(packages.DpkgUser)
	if !ok || set == nil || before == nil {
		return false
	}
	image := "linux-image-" + p.host.Machine.RunningKernel()
	undo, _ := p.undoOf(job, set, before) // runningKernel reports the errors
	for _, u := range undo {
		upgraded := u.Name == image && u.Version != "" && u.Version != u.Installed
		if upgraded && u.Installed == p.host.Machine.KernelBuild() {
			now, err := m.Database().Package(ctx, image, "")
			return err == nil && now.Version == u.Version
		}
	}
	return false
}

// restartBack restarts the machine after a rollback that leaves the running kernel, or has removed it.
func (p *patchInstaller) restartBack(ctx context.Context, job *Job) (Restart, error) {
	if p.leavesKernel(job) || (job.mayRestartBack() && p.runsUndoneBuild(ctx, job)) {
		return RestartSystem, nil
	}
	if _, removed, err := p.runningKernel(ctx, job); !removed || !job.mayRestartBack() {
		return RestartNone, err
	}
	return RestartSystem, nil
}

// revertNeedsRestart implements revertRestarter.
func (p *patchInstaller) revertNeedsRestart(ctx context.Context, job *Job) bool {
	if job.rolledBackInPart() || (job.Kept && job.Trial.Returns) {
		return false
	}
	restart, _ := p.restartBack(ctx, job) // the rollback reads the same state, and reports the error
	return restart == RestartSystem || p.offlineAfterFallback(ctx, job)
}

// verifyRevert implements revertVerifier.
func (p *patchInstaller) verifyRevert(ctx context.Context, job *Job) error {
	return p.leftKernel(ctx, job, false)
}

// leftKernel returns an error if the machine runs or has a kernel that the set has added. It accepts one that the machine
// leaves with a restart, if that follows.
func (p *patchInstaller) leftKernel(ctx context.Context, job *Job, restartFollows bool) error {
	added, removed, err := p.runningKernel(ctx, job)
	switch release := p.host.Machine.RunningKernel(); {
	case err != nil || (restartFollows && (removed || p.leavesKernel(job))):
		return err
	case p.leavesKernel(job) && job.Restart != RestartSystem:
		return api.Failf(api.ErrorBoot, "the machine still runs the kernel %s, which stays installed; reboot it to return to %s", release, job.Trial.Previous)
	case !restartFollows && p.runsUndoneBuild(ctx, job):
		return api.Failf(api.ErrorBoot, "the machine still runs the patch set's build of the kernel %s; reboot it", release)
	case !added && !p.leavesKernel(job):
		return p.idleKernel(ctx, job)
	case !removed && !p.leavesKernel(job):
		why := cmp.Or(p.whyKernelStays(job), kernelInUse)
		return api.Failf(api.ErrorBoot, "the running kernel %s of the patch set stays, because %s", release, why)
	case job.Restart == RestartSystem:
		return api.Failf(api.ErrorBoot, "the machine has rebooted, and still runs the kernel %s of the patch set; check its boot loader", release)
	default:
		return api.Failf(api.ErrorBoot, "the machine still runs the removed kernel %s, and cannot load modules; reboot it", release)
	}
}

// idleKernel returns an error if a kernel that the set has added is still installed: a later boot could start it.
func (p *patchInstaller) idleKernel(ctx context.Context, job *Job) error {
	set, before := job.setAndBefore()
	m, ok := p.host.Machine.Manager().(packages.DpkgUser)
	if !ok || set == nil || before == nil {
		return nil
	}
	undo, err := p.undoOf(job, set, before)
	undo = slices.DeleteFunc(undo, func(u patchset.Undo) bool {
		return u.Version != "" || !kernelname.IsImage(u.Name) || kernelname.VersionOf(u.Name) == ""
	})
	if err != nil || len(undo) == 0 {
		return err
	}
	installed, err := m.Database().Packages(ctx)
	for _, x := range installed {
		if x.Status.Complete() && slices.ContainsFunc(undo, func(u patchset.Undo) bool { return u.Name == x.Name }) {
			return api.Failf(api.ErrorBoot, "the kernel %s of the patch set stays installed, because %s", x.Name, kernelInUse)
		}
	}
	return err
}
