package apt

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/distro/kernelname"
)

// solve has apt plan the upgrade, and compares every line with the set. Changes outside the set are
// dropped, along with the updates that need them, and apt plans again. The machine's own pins apply when
// versions are chosen; after that, all packages are pinned to the chosen versions.
func (j *job) solve(ctx context.Context) error {
	if err := j.survey(ctx); err != nil {
		return err
	}
	take, err := j.choose(ctx)
	if err == nil && len(j.Undo) > 0 {
		return j.solveUndo(ctx, take)
	}
	if err != nil || len(take) == 0 && (j.Back || len(j.unfinished) == 0) {
		return err
	}
	if err := j.noteGRUBUpdates(ctx); err != nil {
		return err
	}
	return j.settle(ctx, take)
}

// survey reads which packages the machine has, and which of them are unfinished.
func (j *job) survey(ctx context.Context) error {
	if err := j.readInstalled(ctx); err != nil {
		return err
	}
	if j.unfinished = j.halfWay(); len(j.unfinished) > 0 || j.InPart {
		j.plan.Options = []string{"--fix-broken"} // their dependencies may not be unpacked yet
	}
	return nil
}

// settle plans the choices that are possible within the set.
func (j *job) settle(ctx context.Context, take []choice) error {
	for { // each round drops a choice, or adds its removals once
		if err := j.pin(take); err != nil {
			return err
		}
		named := append(removalsOf(take), j.reinstalls()...)
		changes, debug, err := j.simulate(ctx, j.upgrade(named, "-o", "Debug::pkgDepCache::AutoInstall=1")...)
		if err != nil {
			return fmt.Errorf("plan the upgrade: %w", err)
		}
		needs, removes := j.Beyond(changes)
		next, settled := j.sift(ctx, take, changes, j.causesOf(needs, debug))
		if settled && len(needs)+len(removes) > 0 {
			return api.Failf(api.ErrorRefused, "apt would change more than the patch set has: %s", patchset.Names(append(needs, removes...)))
		}
		if settled {
			j.plan.Changes = changes
			j.taken = take
			if !j.keepLoneShim() {
				return nil
			}
			next = j.withoutRefused(take)
		}
		take = next
	}
}

// halfWay returns the packages of the set that dpkg could not finish.
func (j *job) halfWay() (left []api.PackageChange) {
	for _, p := range j.Set.Packages {
		if have, ok := j.installed[j.key(p.Name, p.Arch)]; ok && have.Status != dpkg.Installed {
			left = patchset.Merge(left, []api.PackageChange{{Name: have.Name, Arch: have.Arch, Installed: have.Version, Version: p.Version}})
		}
	}
	return left
}

// reinstalls returns the unfinished packages that must and may be unpacked again.
func (j *job) reinstalls() []api.PackageChange {
	return slices.DeleteFunc(slices.Clone(j.unfinished), func(c api.PackageChange) bool {
		return !j.needsReinstall(c) || j.installed[j.key(c.Name, c.Arch)].Hold || patchset.Has(j.refused, c)
	})
}

// needsReinstall reports whether a package has its new version, so that apt would only configure it, and dpkg would refuse.
func (j *job) needsReinstall(c api.PackageChange) bool {
	have := j.installed[j.key(c.Name, c.Arch)]
	return have.NeedsUnpack() && have.Version == c.Version
}

// sift returns the choices for the next round, and whether apt has planned all choices of this round.
// blamed lists the choices that need more than the set has.
func (j *job) sift(ctx context.Context, take []choice, changes []api.PackageChange, blamed map[string]bool) (next []choice, settled bool) {
	settled = true
	for _, c := range take {
		if patchset.Has(changes, c.PackageChange) && !blamed[j.key(c.Name, c.Arch)] {
			next = append(next, c)
			continue
		}
		settled = false
		if j.explain(ctx, &c) {
			next = append(next, c)
		} else {
			j.explained++
		}
	}
	return next, settled
}

// causesOf returns the installed packages whose upgrades need the given new packages.
func (j *job) causesOf(needs []api.PackageChange, debug string) map[string]bool {
	causes := map[string]bool{}
	for _, c := range needs {
		for _, root := range rootsOf(debug, c.Name) {
			name, arch, _ := strings.Cut(root, ":")
			causes[j.key(name, arch)] = true
		}
	}
	return causes
}

func removalsOf(take []choice) (all []api.PackageChange) {
	for _, c := range take {
		all = patchset.Merge(all, c.removes)
	}
	return all
}

// planUnused adds what unattended-upgrades would remove too: old kernels, and automatically
// installed packages that only the replaced versions need. Packages that were unneeded before
// stay, because somebody may use them.
func (j *job) planUnused(ctx context.Context) error {
	if !j.Set.RemoveUnused || len(j.plan.Changes) == 0 || len(j.unfinished) > 0 {
		return nil
	}
	after, _, err := j.simulate(ctx, append(j.upgrade(j.plan.Changes), "--remove", "--auto-remove")...)
	after = slices.DeleteFunc(after, func(c api.PackageChange) bool { return c.Version != "" || patchset.Has(j.plan.Changes, c) })
	after = j.withoutRunningKernel(after)
	if err != nil || len(after) == 0 {
		return err
	}
	before, _, err := j.simulate(ctx, "autoremove")
	if err != nil {
		return err
	}
	kernels, _, err := j.simulate(ctx, "-o", "APT::Get::AutomaticRemove::Kernels=true", "install")
	if !slices.ContainsFunc(kernels, func(c api.PackageChange) bool { return !patchset.Has(after, c) }) {
		j.plan.Kernels = kernels
	}
	j.plan.Unneeded = slices.DeleteFunc(after, func(c api.PackageChange) bool { return patchset.Has(before, c) })
	return err
}

// withoutRunningKernel keeps the last kernel that is known to work. apt's own protection can be switched off.
func (j *job) withoutRunningKernel(removals []api.PackageChange) []api.PackageChange {
	release, _ := j.Fact("proc/sys/kernel/osrelease")
	running := kernelname.Parse(release).Version
	return slices.DeleteFunc(removals, func(c api.PackageChange) bool { return running != "" && kernelname.VersionOf(c.Name) == running })
}
