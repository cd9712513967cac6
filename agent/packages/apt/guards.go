package apt

import (
	"context"
	"maps"
	"slices"

	"redflag/agent/packages/debian"
	"redflag/agent/packages/patchset"
	"redflag/api"
)

// keepUnsafe keeps back the updates that would endanger the boot, and plans again without them. An install that has
// begun must be finished all the same.
func (j *job) keepUnsafe(ctx context.Context) error {
	if j.Back || len(j.Begun) > 0 {
		return nil
	}
	reasons, err := debian.Unsafe(ctx, j.System, j.database(), j.plan)
	if err != nil || len(reasons) == 0 {
		return err
	}
	for _, c := range j.plan.Changes {
		if reason := reasons[c]; reason != "" && !patchset.Has(j.refused, c) {
			j.plan.KeepBack(c, api.KeptOther, reason)
			j.refused = append(j.refused, c)
		}
	}
	return j.planWithoutRefused(ctx)
}

// noteGRUBUpdates asks the frozen sources for updates of the installed signed GRUBs, also for those that are held or pinned
// away. It must run before the job pins packages itself.
func (j *job) noteGRUBUpdates(ctx context.Context) error {
	if j.Back || !slices.ContainsFunc(j.Set.Packages, func(p api.PatchPackage) bool { return patchset.IsShim(p.Name) }) {
		return nil
	}
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(j.installed)), func(key string) bool { return !patchset.IsSignedGRUB(j.installed[key].Name) })
	o, err := j.offersOf(ctx, j.program("apt-cache"), keys)
	for _, key := range keys {
		if v, cause := o.kept(key); cause != "" {
			have := j.installed[key]
			j.grubUpdates = append(j.grubUpdates, api.PackageChange{Name: have.Name, Arch: have.Arch, Installed: have.Version, Version: v.name})
		}
	}
	return err
}

// keepLoneShim reports whether it has kept shim back, so that apt has to plan again.
func (j *job) keepLoneShim() bool {
	shim, _ := j.KeepLoneShim(j.plan, j.grubUpdates)
	before := len(j.refused)
	j.refused = patchset.Merge(j.refused, shim)
	return len(j.refused) > before
}
