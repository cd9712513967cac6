package install

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"redflag/agent/packages"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/rpm"
	"redflag/agent/packages/transaction"
	"redflag/agent/process"
	"redflag/api"
)

// dnf and zypper install a kernel beside the previous one, so no downgrade undoes it. A rollback removes it in a step
// of its own, which needs no link and also follows downgrades that have failed.

// dirErase is the directory of the transaction that removes kernels.
const dirErase = "erase"

// rpmRollback is what remains of the job's patch set on a machine with rpm.
type rpmRollback struct {
	rpm.Rollback

	runsNew bool // the set has added the running kernel
	hasNew  bool // and that is still installed
}

// remainingRPM is remaining for dnf and zypper. With another package manager nothing remains.
func (p *patchInstaller) remainingRPM(ctx context.Context, job *Job) (r rpmRollback, err error) {
	set, before := job.setAndBefore()
	if _, ok := p.host.Machine.Manager().(packages.DpkgUser); ok || set == nil || before == nil {
		return r, nil
	}
	undo, _, err := p.splitUndo(ctx, job)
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
		imageStays = imageStays || has && !patchset.Has(r.Kernels, u.PackageChange)
		if rpm.IsRelease(u.Installed, u.Arch, p.host.Machine.RunningKernel()) {
			r.runsNew = true
			r.hasNew = r.hasNew || has
		}
	}
	if imageStays || r.hasNew && p.whyKernelStays(job) != "" { // the packages of a kernel go or stay together
		r.Kernels = nil
	}
	return r, nil
}

// invertRPM is invert for dnf and zypper. It leaves the kernels to eraseKernels.
func (p *patchInstaller) invertRPM(ctx context.Context, job *Job, work *patchset.Job) error {
	r, err := p.remainingRPM(ctx, job)
	work.Set.Packages = nil
	for _, c := range r.Downgrades {
		work.Set.Packages = append(work.Set.Packages, api.PatchPackage{Name: c.Name, Arch: c.Arch, Version: c.Version})
	}
	return err
}

// eraseKernels removes the kernels that dnf or zypper have added. downgraded is the result of the rollback so far, which
// it passes on. If rpm refuses, the job's output says why, and invertedRPM finds the kernel.
func (p *patchInstaller) eraseKernels(ctx context.Context, job *Job, downgraded error) error {
	if errors.Is(downgraded, transaction.ErrDetached) {
		return downgraded
	}
	dir := p.store.Path(job.New.Name, dirErase)
	stopped, cancel := transaction.UntilStop(ctx, job.Stop)
	defer cancel()
	if err := transaction.Wait(stopped, dir); err != nil { // for an earlier run of the agent
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return errors.Join(downgraded, err)
	}
	r, err := p.remainingRPM(ctx, job)
	if err != nil || len(r.Kernels) == 0 {
		return errors.Join(downgraded, err)
	}
	var out process.Tail
	err = transaction.Run(stopped, dir, rpm.Erase(r.Kernels, job.timeout()), &out)
	if errors.Is(err, transaction.ErrDetached) {
		return err
	}
	if err != nil {
		fmt.Fprintf(&job.out.all, "remove the kernel: %v: %s\n", err, strings.TrimSpace(out.String()))
	}
	return downgraded
}

// runningKernelRPM is runningKernel for dnf and zypper.
func (p *patchInstaller) runningKernelRPM(ctx context.Context, job *Job) (added, removed bool, err error) {
	r, err := p.remainingRPM(ctx, job)
	return r.runsNew, r.runsNew && !r.hasNew, err
}

// invertedRPM is inverted for dnf and zypper.
func (p *patchInstaller) invertedRPM(ctx context.Context, job *Job) (missing []api.PackageChange, err error) {
	r, err := p.remainingRPM(ctx, job)
	missing = slices.Concat(r.Downgrades, r.Kernels)
	job.notePackages("removed by the patch set, and not installed again", r.Removed)
	job.noteStaying(r.Foreign, r.Added, missing)
	return missing, err
}
