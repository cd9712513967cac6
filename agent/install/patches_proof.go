package install

import (
	"context"
	"slices"

	"redflag/agent/packages/patchset"
	"redflag/agent/versions"
	"redflag/api"
)

// RunsSet reports whether the machine runs an installed patch set: it has one of its packages at the set's version,
// and has not left out a restart that the set wants for its kernel. kernel says whether a pending kernel counts.
func (e *Engine) RunsSet(ctx context.Context, r versions.Record, kernel bool) (bool, error) {
	set, err := readSet(e.Store.Files(&r, r.FileName))
	if err != nil {
		return false, err
	}
	installed, err := e.Host.Machine.Packages(ctx)
	if err != nil {
		return false, err
	}
	restarts := r.Install.Reboot == api.RebootIfNeeded || r.Install.Reboot == api.RebootAlways
	if kernel && restarts && e.Host.Machine.PendingKernel(ctx) != "" {
		return false, nil
	}
	archs := map[[2]string][]string{}
	for _, p := range installed {
		archs[[2]string{p.Name, p.Version}] = append(archs[[2]string{p.Name, p.Version}], p.Arch)
	}
	return slices.ContainsFunc(set.Packages, func(p api.PatchPackage) bool {
		return slices.ContainsFunc(archs[[2]string{p.Name, p.Version}], func(arch string) bool { return patchset.SameArch(arch, p.Arch) })
	}), nil
}
