package install

import (
	"cmp"
	"context"
	"io"
	"slices"
	"time"

	"redflag/agent/install/checks"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/ownversion"
)

// PatchResult returns the result of a finished install of a patch set, with the versions that it proves or makes
// suspect. After an error the result proves nothing. ctx only ends the wait for a machine that may be recovering.
func (e *Engine) PatchResult(ctx context.Context, done Progress) (*api.PatchResult, error) {
	job := &Job{Progress: done}
	result := *cmp.Or(job.Patches, &api.PatchResult{})
	result.Tried = new(false)
	if job.undoesAll() && !job.Upgrade {
		result.Failed = e.patches().culprits(job, result.Failed)
	}
	if e.patches().refusedWhole(job) {
		result.Failed, result.Unchanged = nil, true
	}
	steady := context.WithoutCancel(ctx)
	var err error
	result.Versions, err = e.patches().versionsOf(steady, job)
	if err != nil || job.Cause != nil {
		return &result, err
	}
	current, err := e.Store.Current(job.New.Name)
	if err != nil {
		return &result, err
	}
	result.Skipped = current == nil || current.Version != job.New.Version
	result.Unhealthy, err = e.patches().unhealthy(ctx, job)
	hasVersions := len(result.Versions.Changed)+len(result.Versions.Had) > 0
	if err != nil || result.Unhealthy != "" || !hasVersions {
		return &result, err
	}
	if job.Empty && !job.Begun() { // it has skipped the health gate
		if failed := checks.Run(steady, job.how().Checks, io.Discard); failed != nil {
			result.Unhealthy = "a health check fails: " + failed.Error()
		}
	}
	*result.Tried = result.Unhealthy == "" && !e.awaitsKernel(steady, job)
	return &result, nil
}

// culprits returns the packages that have failed, of those that the machine lacks after a whole rollback. The others were
// installed, and then undone.
func (p *patchInstaller) culprits(job *Job, lacking []api.KeptPackage) []api.KeptPackage {
	_, plan, err := p.storedPlan(job)
	if err != nil { // dpkg's state is all that is known
		plan = &patchset.Plan{}
	}
	return slices.DeleteFunc(slices.Clone(lacking), func(k api.KeptPackage) bool {
		_, blamed := plan.FaultOf(k.Name)
		return !blamed && !plan.Returns && !patchset.Has(job.Broken, api.PackageChange{Name: k.Name, Arch: k.Arch})
	})
}

// storedPlan returns the plan of the set that is being installed, and the package manager's job for it.
func (p *patchInstaller) storedPlan(job *Job) (*patchset.Job, *patchset.Plan, error) {
	_, work, err := p.current(job)
	if err != nil {
		return nil, nil, err
	}
	plan, err := work.Plan()
	return work, plan, err
}

// refusedWhole reports whether the package manager has failed without making any change of the plan, and without naming a
// package, as when its database is locked.
func (p *patchInstaller) refusedWhole(job *Job) bool {
	if job.Cause == nil || job.Patches == nil || job.Upgrade || job.undoesAll() || len(job.Broken) > 0 {
		return false
	}
	_, plan, err := p.storedPlan(job)
	if err != nil {
		return false
	}
	named := len(plan.Faults)+len(plan.Result.Failed) > 0
	return !named && len(plan.Changes) > 0 && job.Patches.Installed+len(job.Patches.Removals) == 0
}

// StillBroken names something that a patch set has broken and that a finished rollback has not repaired, or returns "".
func (e *Engine) StillBroken(ctx context.Context, rollback Progress) (string, error) {
	return e.patches().unhealthy(ctx, &Job{Progress: rollback})
}

// awaitsKernel reports whether the machine has left out a restart for a kernel that may be the set's.
func (e *Engine) awaitsKernel(ctx context.Context, job *Job) bool {
	policy := job.how().Reboot
	restarts := policy == api.RebootIfNeeded || policy == api.RebootAlways
	mayBeOwn := job.ForKernel || !job.Begun()
	return restarts && mayBeOwn && e.Host.Machine.PendingKernel(ctx) != ""
}

// unhealthy names something that a patch set has broken, or returns "". A change may be the correction, so the
// machine then gets the time of the health gate to recover.
func (p *patchInstaller) unhealthy(ctx context.Context, job *Job) (string, error) {
	deadline := time.Now().Add(job.checkWithin())
	for {
		left, err := p.reviewHarm(context.WithoutCancel(ctx), job)
		if err != nil {
			return "its health is not known: " + err.Error(), err
		}
		if len(left) == 0 {
			return "", nil
		}
		mayRecover := job.Begun() && time.Now().Before(deadline) && !slices.ContainsFunc(left, func(h harm) bool { return h.dead })
		if !mayRecover || !backoff.Sleep(ctx, servicesPause) {
			return "since patch set " + left[0].Set + ", " + left[0].symptom, nil
		}
	}
}

// archsByVersion has the architectures for the name and version of each package.
type archsByVersion map[[2]string][]string

func (a archsByVersion) add(name, version, arch string) {
	key := [2]string{name, version}
	a[key] = append(a[key], arch)
}

func (a archsByVersion) has(p api.PatchPackage) bool {
	return slices.ContainsFunc(a[[2]string{p.Name, p.Version}], func(arch string) bool { return patchset.SameArch(arch, p.Arch) })
}

// versionsOf compares a set with the machine.
func (p *patchInstaller) versionsOf(ctx context.Context, job *Job) (*api.PatchVersions, error) {
	manager, work, err := p.current(job)
	if err != nil {
		return nil, err
	}
	out := &api.PatchVersions{}
	if work.OtherRelease() {
		return out, nil
	}
	changed, err := p.changedBy(job, work)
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

// changedBy returns the versions that a job has set out to install. Those of the tries that it continues count too,
// because a retry fails for their sake.
func (p *patchInstaller) changedBy(job *Job, work *patchset.Job) (archsByVersion, error) {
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
	undo, err := p.undoOf(job, &job.New, job.Old)
	for _, u := range undo {
		changed.add(u.Name, u.Installed, u.Arch)
	}
	return changed, err
}
