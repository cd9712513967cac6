package patches

import (
	"cmp"
	"context"
	"io"
	"slices"
	"time"

	"redflag/agent/install"
	"redflag/agent/install/checks"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/wire/ownversion"
)

// PatchResult returns the report for a finished install of a patch set. The report lists the package versions that this machine
// has shown to be good or suspect. After an error, the report marks no version as good. ctx only limits the wait for broken
// services to recover.
func (p *Installer) PatchResult(ctx context.Context, done install.Progress) (*api.PatchResult, error) {
	job := &install.Job{Progress: done}
	result := *cmp.Or(job.Patches, &api.PatchResult{})
	result.Tried = new(false)
	if needsFullRollback(job) && !job.Upgrade {
		result.Failed = p.onlyFailedPackages(job, result.Failed)
	}
	if p.failedWithoutChanges(job) {
		result.Failed = nil
		result.Unchanged = true
	}
	steady := context.WithoutCancel(ctx)
	var err error
	result.Versions, err = p.classifyVersions(steady, job)
	if err != nil || job.Cause != nil {
		return &result, err
	}
	current, err := p.store.Current(job.New.Name)
	if err != nil {
		return &result, err
	}
	result.Skipped = current == nil || current.Version != job.New.Version
	result.Unhealthy, err = p.describeBreakage(ctx, job)
	hasVersions := len(result.Versions.Changed)+len(result.Versions.Had) > 0
	if err != nil || result.Unhealthy != "" || !hasVersions {
		return &result, err
	}
	if job.Empty && !job.Begun() { // a set without changes has skipped the health checks, so run them now
		if failed := checks.Run(steady, job.Spec().Checks, io.Discard); failed != nil {
			result.Unhealthy = "a health check fails: " + failed.Error()
		}
	}
	*result.Tried = result.Unhealthy == "" && !p.newKernelAwaitsReboot(steady, job)
	return &result, nil
}

// onlyFailedPackages returns the packages in lacking that have caused a patch set to fail. lacking lists all packages that are
// missing after the set's full rollback, including those that had installed successfully.
func (p *Installer) onlyFailedPackages(job *install.Job, lacking []api.KeptPackage) []api.KeptPackage {
	_, plan, err := p.storedPlan(job)
	if err != nil { // without a plan, only job.Broken identifies the failed packages
		plan = &patchset.Plan{}
	}
	return slices.DeleteFunc(slices.Clone(lacking), func(k api.KeptPackage) bool {
		_, blamed := plan.FaultOf(k.Name)
		return !blamed && !plan.Returns && !patchset.Has(job.Broken, api.PackageChange{Name: k.Name, Arch: k.Arch})
	})
}

// storedPlan returns the plan of the set that is being installed, and the package manager's job for it.
func (p *Installer) storedPlan(job *install.Job) (*patchset.Job, *patchset.Plan, error) {
	_, work, err := p.managerAndJob(job)
	if err != nil {
		return nil, nil, err
	}
	plan, err := work.Plan()
	return work, plan, err
}

// failedWithoutChanges reports whether the package manager has failed without changing any package and without blaming any
// package. That happens, for example, if its database was locked.
func (p *Installer) failedWithoutChanges(job *install.Job) bool {
	if job.Cause == nil || job.Patches == nil {
		return false
	}
	if job.Upgrade || needsFullRollback(job) || len(job.Broken) > 0 {
		return false
	}
	_, plan, err := p.storedPlan(job)
	if err != nil {
		return false
	}
	named := len(plan.Faults)+len(plan.Result.Failed) > 0
	return !named && len(plan.Changes) > 0 && job.Patches.Installed+len(job.Patches.Removals) == 0
}

// StillBroken describes something that a patch set has broken and that the finished rollback has not repaired. It
// returns "" if there is nothing.
func (p *Installer) StillBroken(ctx context.Context, rollback install.Progress) (string, error) {
	return p.describeBreakage(ctx, &install.Job{Progress: rollback})
}

// newKernelAwaitsReboot reports whether a newer kernel is installed but not running yet, although the patch set allows a reboot.
// Only a kernel that this patch set may have installed counts.
func (p *Installer) newKernelAwaitsReboot(ctx context.Context, job *install.Job) bool {
	policy := job.Spec().Reboot
	restarts := policy == api.RebootIfNeeded || policy == api.RebootAlways
	mayBeOwn := job.ForKernel || !job.Begun()
	return restarts && mayBeOwn && p.host.Machine.PendingKernel(ctx) != ""
}

// describeBreakage describes one service, container or health check that a patch set has broken and that is still broken. It
// returns "" if there is none. If the job has changed the machine, the function first waits for a recovery, up to the time limit
// of the health checks.
func (p *Installer) describeBreakage(ctx context.Context, job *install.Job) (string, error) {
	deadline := time.Now().Add(job.CheckWithin())
	for {
		left, err := p.reviewBreakage(context.WithoutCancel(ctx), job)
		if err != nil {
			return "its health is not known: " + err.Error(), err
		}
		if len(left) == 0 {
			return "", nil
		}
		mayRecover := job.Begun() && time.Now().Before(deadline) && !slices.ContainsFunc(left, func(h breakage) bool { return h.dead })
		if !mayRecover || !backoff.Sleep(ctx, install.ServicesPause) {
			return "since patch set " + left[0].Set + ", " + left[0].symptom, nil
		}
	}
}

// archsByVersion maps a package's name and version to its architectures.
type archsByVersion map[[2]string][]string

func (a archsByVersion) add(name, version, arch string) {
	key := [2]string{name, version}
	a[key] = append(a[key], arch)
}

func (a archsByVersion) has(p api.PatchPackage) bool {
	return slices.ContainsFunc(a[[2]string{p.Name, p.Version}], func(arch string) bool { return patchset.SameArch(arch, p.Arch) })
}

// classifyVersions returns which packages of the patch set this job has changed, and which the machine already had in the
// approved version.
func (p *Installer) classifyVersions(ctx context.Context, job *install.Job) (*api.PatchVersions, error) {
	manager, work, err := p.managerAndJob(job)
	if err != nil {
		return nil, err
	}
	out := &api.PatchVersions{}
	if work.OtherRelease() {
		return out, nil
	}
	changed, err := p.plannedVersions(job, work)
	if err != nil {
		return nil, err
	}
	installed, err := manager.Packages(ctx)
	if err != nil {
		return nil, err
	}
	have := archsByVersion{}
	for _, x := range installed {
		have.add(x.Name, x.Version, x.Arch)
	}
	for i, x := range work.Set.Packages {
		if changed.has(x) {
			out.Changed.Add(i)
		} else if have.has(x) {
			out.Had.Add(i)
		}
	}
	return out, nil
}

// plannedVersions returns the package versions that the job planned to install. The result includes the versions from earlier
// attempts of the same patch set, because those versions can be the reason why a retry fails.
func (p *Installer) plannedVersions(job *install.Job, work *patchset.Job) (archsByVersion, error) {
	changed := archsByVersion{}
	if !job.Begun() {
		return changed, nil
	}
	plan, err := work.Plan()
	if err != nil {
		return nil, err
	}
	for _, c := range plan.All() {
		changed.add(c.Name, c.Version, c.Arch)
	}
	if job.Old == nil || job.Old.Version != ownversion.Before(job.New.Version) {
		return changed, nil
	}
	undo, err := p.readUndo(job, &job.New, job.Old)
	for _, u := range undo {
		changed.add(u.Name, u.Installed, u.Arch)
	}
	return changed, err
}
