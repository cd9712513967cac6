package patches

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/packages"
	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/distro/kernelname"
)

// fileKernel is the file that holds the release of the kernel that ran before a patch set. It is stored with the
// previous package versions.
const fileKernel = "kernel.json"

// kernelInUse is the explanation for a kernel that the package manager has not removed.
const kernelInUse = "one of its packages is needed, on hold, marked as manual or changed"

// kernelBefore returns the release of the kernel that ran before a patch set, or "" if it was not recorded.
func (p *Installer) kernelBefore(before *versions.Record) (release string) {
	if before == nil { // a release upgrade has no such record
		return ""
	}
	_ = durable.ReadJSON(p.store.Files(before, fileKernel), api.MaxPatchSet, &release) // a stored record may lack this file
	return release
}

// mayRebootInRollback reports whether both the patch set and the agent's configuration allow a rollback to reboot
// the machine.
func mayRebootInRollback(job *install.Job) bool {
	set, _ := setAndOldVersions(job)
	if job.NoReboot || job.KernelWaits || set.Install == nil {
		return false
	}
	return set.Install.Reboot == api.RebootIfNeeded || set.Install.Reboot == api.RebootAlways
}

// whyKernelStays returns the reason why a rollback must not remove the running kernel, or "" if the kernel may be removed.
func (p *Installer) whyKernelStays(job *install.Job) string {
	_, before := setAndOldVersions(job)
	m := p.host.Machine
	switch old := p.kernelBefore(before); {
	case job.KernelWaits:
		return "its reboot waits for the maintenance window"
	case !mayRebootInRollback(job):
		return "the patch set or the agent allows no reboot"
	case job.RollbackStaysUp != nil && job.RollbackStaysUp() != "":
		return "the machine would defer its reboot: " + job.RollbackStaysUp()
	case old == "" || old == m.RunningKernel():
		if !m.HasOlderKernel() {
			return "the machine has no older kernel with its initrd and modules"
		}
	case !m.HasKernel(old):
		return "the previous kernel " + old + " is no longer installed"
	default:
		if err := p.checkBootable(job, p.grub().Installed(old)); err != nil {
			return err.Error()
		}
	}
	return p.whyLoaderNeeds(kernelname.Parse(m.RunningKernel()).Version)
}

// removesRunningKernel reports whether a rollback step removes a package of the running kernel. It looks at the package name,
// because the names of Debian's kernel packages contain the kernel release.
func (p *Installer) removesRunningKernel(u patchset.Undo) bool {
	release := p.host.Machine.RunningKernel()
	return u.Version == "" && release != "" && strings.Contains(u.Name, "-"+release)
}

// withoutNeededKernels returns the rollback steps in todo, minus the steps that would remove a kernel that must stay. The running
// kernel stays if the machine cannot switch to another kernel yet. A kernel also stays if one of its packages is in foreign, the
// list of packages that somebody else has changed, or if the boot loader would still boot it.
func (p *Installer) withoutNeededKernels(job *install.Job, todo []patchset.Undo, foreign []api.PackageChange) []patchset.Undo {
	stays := map[string]bool{}
	for _, c := range foreign {
		stays[kernelname.VersionOf(c.Name)] = true
	}
	for _, u := range todo {
		if version := kernelname.VersionOf(u.Name); u.Version == "" && kernelname.IsImage(u.Name) && p.whyLoaderNeeds(version) != "" {
			stays[version] = true
		}
	}
	if p.mustRebootToOldKernel(job) || p.whyKernelStays(job) != "" {
		stays[kernelname.Parse(p.host.Machine.RunningKernel()).Version] = true
		todo = slices.DeleteFunc(todo, p.removesRunningKernel)
	}
	delete(stays, "")
	return slices.DeleteFunc(todo, func(u patchset.Undo) bool { return u.Version == "" && stays[kernelname.VersionOf(u.Name)] })
}

// runningKernelState reports whether the job's patch set installed the running kernel (added), and whether its
// package has been removed since (removed). It asks the package database, because the plan covers only the last
// attempt.
func (p *Installer) runningKernelState(ctx context.Context, job *install.Job) (added, removed bool, err error) {
	set, before := setAndOldVersions(job)
	m, ok := p.host.Machine.Patcher().(packages.DpkgUser)
	if !ok {
		return p.runningKernelStateRPM(ctx, job)
	}
	if set == nil || before == nil {
		return false, false, nil
	}
	undo, err := p.readUndo(job, set, before)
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

// runsRolledBackKernel reports whether the machine still runs a kernel build whose package has been rolled back. That
// happens if the patch set upgraded the kernel without changing its package name.
func (p *Installer) runsRolledBackKernel(ctx context.Context, job *install.Job) bool {
	set, before := setAndOldVersions(job)
	m, ok := p.host.Machine.Patcher().(packages.DpkgUser)
	if !ok || set == nil || before == nil {
		return false
	}
	image := "linux-image-" + p.host.Machine.RunningKernel()
	undo, _ := p.readUndo(job, set, before) // errors are ignored here, because runningKernelState reports them
	for _, u := range undo {
		upgraded := u.Name == image && u.Version != "" && u.Version != u.Installed
		if upgraded && u.Installed == p.host.Machine.KernelBuild() {
			now, err := m.Database().Package(ctx, image, "")
			return err == nil && now.Version == u.Version
		}
	}
	return false
}

// rollbackRestart returns RestartSystem if a rollback needs a reboot, because the running kernel is being or has
// been rolled back.
func (p *Installer) rollbackRestart(ctx context.Context, job *install.Job) (install.Restart, error) {
	if p.mustRebootToOldKernel(job) || (mayRebootInRollback(job) && p.runsRolledBackKernel(ctx, job)) {
		return install.RestartSystem, nil
	}
	if _, removed, err := p.runningKernelState(ctx, job); !removed || !mayRebootInRollback(job) {
		return install.RestartNone, err
	}
	return install.RestartSystem, nil
}

// RevertNeedsReboot reports whether the machine must reboot to finish the rollback of a patch set.
func (p *Installer) RevertNeedsReboot(ctx context.Context, job *install.Job) bool {
	if p.RolledBackInPart(job) || (job.IsRollback && job.Trial.Returns) {
		return false
	}
	restart, _ := p.rollbackRestart(ctx, job) // errors are ignored here, because the rollback reads the same state and reports them
	return restart == install.RestartSystem || p.offlineAfterFallback(ctx, job)
}

// VerifyRevert returns an error if a kernel of the patch set is still running or installed.
func (p *Installer) VerifyRevert(ctx context.Context, job *install.Job) error {
	return p.checkKernelRolledBack(ctx, job, false)
}

// checkKernelRolledBack returns an error if a kernel of the patch set is still running or installed after a
// rollback. If restartFollows is true, it accepts a running kernel that the coming reboot replaces.
func (p *Installer) checkKernelRolledBack(ctx context.Context, job *install.Job, restartFollows bool) error {
	added, removed, err := p.runningKernelState(ctx, job)
	switch release := p.host.Machine.RunningKernel(); {
	case err != nil || (restartFollows && (removed || p.mustRebootToOldKernel(job))):
		return err
	case p.mustRebootToOldKernel(job) && job.Restart != install.RestartSystem:
		return api.Failf(api.ErrorBoot, "the machine still runs the kernel %s, which stays installed; reboot it to return to %s", release, job.Trial.Previous)
	case !restartFollows && p.runsRolledBackKernel(ctx, job):
		return api.Failf(api.ErrorBoot, "the machine still runs the patch set's build of the kernel %s; reboot it", release)
	case job.MustStay() && !p.mustRebootToOldKernel(job):
		return nil
	case !added && !p.mustRebootToOldKernel(job):
		return p.checkNewKernelsRemoved(ctx, job)
	case !removed && !p.mustRebootToOldKernel(job):
		why := cmp.Or(p.whyKernelStays(job), kernelInUse)
		return api.Failf(api.ErrorBoot, "the running kernel %s of the patch set stays, because %s", release, why)
	case job.Restart == install.RestartSystem:
		return api.Failf(api.ErrorBoot, "the machine has rebooted, and still runs the kernel %s of the patch set; check its boot loader", release)
	default:
		return api.Failf(api.ErrorBoot, "the machine still runs the removed kernel %s, and cannot load modules; reboot it", release)
	}
}

// checkNewKernelsRemoved returns an error if a kernel that the patch set added is still installed, because a later
// boot could start it.
func (p *Installer) checkNewKernelsRemoved(ctx context.Context, job *install.Job) error {
	set, before := setAndOldVersions(job)
	m, ok := p.host.Machine.Patcher().(packages.DpkgUser)
	if !ok {
		return p.checkLoaderNeedsNoKernelRPM(ctx, job)
	}
	if set == nil || before == nil {
		return nil
	}
	undo, err := p.readUndo(job, set, before)
	undo = slices.DeleteFunc(undo, func(u patchset.Undo) bool {
		return u.Version != "" || !kernelname.IsImage(u.Name) || kernelname.VersionOf(u.Name) == ""
	})
	if err != nil || len(undo) == 0 {
		return err
	}
	installed, err := m.Database().Packages(ctx)
	for _, x := range installed {
		if x.Status.Complete() && slices.ContainsFunc(undo, func(u patchset.Undo) bool { return u.Name == x.Name }) {
			why := cmp.Or(p.whyLoaderNeeds(kernelname.VersionOf(x.Name)), kernelInUse)
			return api.Failf(api.ErrorBoot, "the kernel %s of the patch set stays installed, because %s", x.Name, why)
		}
	}
	return err
}
