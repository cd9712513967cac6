package patches

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/install"
	"redflag/agent/packages"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/rpm"
	"redflag/agent/packages/transaction"
	"redflag/api"
)

// dnf and zypper install a new kernel beside the previous one, so a downgrade does not remove it. A rollback removes
// it in a separate step, which needs no network, and runs even if the downgrades have failed.

// dirErase is the directory of the transaction that removes kernels.
const dirErase = "erase"

// rpmRollback lists what is still to be rolled back on a machine that uses rpm.
type rpmRollback struct {
	rpm.Rollback

	runsNew bool // the running kernel was installed by the patch set
	hasNew  bool // that kernel's package is still installed

	loaderNeeds string // why the boot loader might still boot a kernel of the patch set after its removal
}

// remainingRollbackRPM returns the changes of the job's patch set that are still to be rolled back with dnf or
// zypper. On a machine with dpkg it returns nothing.
func (p *Installer) remainingRollbackRPM(ctx context.Context, job *install.Job) (r rpmRollback, err error) {
	set, before := setAndOldVersions(job)
	if _, ok := p.host.Machine.Patcher().(packages.DpkgUser); ok || set == nil || before == nil {
		return r, nil
	}
	undo, _, err := p.splitRollbackSteps(ctx, job)
	if err != nil {
		return r, err
	}
	installed, err := rpm.Installed(ctx, "rpm")
	if err != nil {
		return r, err
	}
	kernels, err := rpm.InstalledKernels(ctx)
	if err != nil {
		return r, err
	}
	r.Rollback = rpm.Remaining(undo, installed, kernels)
	imageStays := false
	for _, u := range undo {
		if !slices.Contains(kernels.Images, u.Name) {
			continue
		}
		has := installed.Has(u.Name, u.Arch, u.Installed)
		imageStays = imageStays || (has && !patchset.Has(r.Kernels, u.PackageChange))
		if rpm.IsRelease(u.Installed, u.Arch, p.host.Machine.RunningKernel()) {
			r.runsNew = true
			r.hasNew = r.hasNew || has
		}
	}
	r.loaderNeeds = p.loader().WhyNeeded(func(release string) bool {
		return slices.ContainsFunc(r.Kernels, func(c api.PackageChange) bool { return rpm.IsRelease(c.Installed, c.Arch, release) })
	})
	if imageStays || r.loaderNeeds != "" || (r.hasNew && p.whyKernelStays(job) != "") { // if a kernel's image stays, all its other packages stay too
		r.Kernels = nil
	}
	return r, nil
}

// fillRollbackJobRPM sets the packages of work to the downgrades that are still needed with dnf or zypper. Kernels
// are left to eraseKernels.
func (p *Installer) fillRollbackJobRPM(ctx context.Context, job *install.Job, work *patchset.Job) error {
	r, err := p.remainingRollbackRPM(ctx, job)
	work.Set.Packages = nil
	for _, c := range r.Downgrades {
		work.Set.Packages = append(work.Set.Packages, api.PatchPackage{Name: c.Name, Arch: c.Arch, Version: c.Version})
	}
	return err
}

// eraseKernels removes the kernels that the patch set has added with dnf or zypper. downgraded is the error of the preceding
// downgrades, and is passed on as the result. If rpm refuses the removal, the refusal is only written to the job's output,
// because a later check finds the remaining kernel.
func (p *Installer) eraseKernels(ctx context.Context, job *install.Job, downgraded error) error {
	if errors.Is(downgraded, transaction.ErrDetached) {
		return downgraded
	}
	dir := p.store.Path(job.New.Name, dirErase)
	stopped, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	if err := transaction.Wait(stopped, dir); err != nil { // a removal may still be running from before the agent restarted
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return errors.Join(downgraded, err)
	}
	r, err := p.remainingRollbackRPM(ctx, job)
	if err != nil || len(r.Kernels) == 0 {
		return errors.Join(downgraded, err)
	}
	var out process.Tail
	err = transaction.Run(stopped, dir, rpm.Erase(r.Kernels, job.StepTimeout()), &out)
	if errors.Is(err, transaction.ErrDetached) {
		return err
	}
	if err != nil {
		fmt.Fprintf(&job.Out.All, "remove the kernel: %v: %s\n", err, strings.TrimSpace(out.String()))
	}
	return downgraded
}

// runningKernelStateRPM reports whether the patch set installed the running kernel with dnf or zypper (added), and
// whether its package has been removed since (removed).
func (p *Installer) runningKernelStateRPM(ctx context.Context, job *install.Job) (added, removed bool, err error) {
	r, err := p.remainingRollbackRPM(ctx, job)
	return r.runsNew, r.runsNew && !r.hasNew, err
}

// missingOldVersionsRPM returns the changes that a rollback with dnf or zypper has not undone, and writes the
// packages that stay to the job's output.
func (p *Installer) missingOldVersionsRPM(ctx context.Context, job *install.Job) (missing []api.PackageChange, err error) {
	r, err := p.remainingRollbackRPM(ctx, job)
	missing = slices.Concat(r.Downgrades, r.Kernels)
	reportPackages(job, "removed by the patch set, and not installed again", r.Removed)
	reportNotRolledBack(job, r.Foreign, r.Added, missing)
	return missing, err
}
