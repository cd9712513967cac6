package rpm

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	version "github.com/knqyf263/go-rpm-version"

	"redflag/agent/host/process"
	"redflag/agent/packages/patchset"
	"redflag/api"
)

// maxOutput is how many bytes of a package manager's output are kept.
const maxOutput = 256 << 10

// solve plans the upgrade and fetches its packages. Updates whose signature the machine refuses
// are kept back, unless there are no others. So are, in any case, those that their repository refuses.
func (j *job) solve(ctx context.Context) error {
	offered := j.offered()
	if len(offered) == 0 {
		return nil
	}
	wanted, err := j.solver.Choose(ctx, offered)
	for _, c := range j.ExcludedOf(wanted) {
		j.plan.KeepExcluded(c)
	}
	wanted = slices.DeleteFunc(wanted, j.Excludes)
	for err == nil && len(wanted) > 0 {
		if err := j.planAnew(ctx, wanted); err != nil {
			return fmt.Errorf("plan the upgrade: %w", err)
		}
		if j.DryRun || len(j.plan.Wanted) == 0 {
			return nil
		}
		if err := j.MayFetch(ctx, j.plan, j.frozen.bases.Request); err != nil {
			return err
		}
		wanted, err = j.fetch(ctx)
	}
	return err
}

// planAnew replaces the plan with one for the wanted updates.
func (j *job) planAnew(ctx context.Context, wanted []api.PackageChange) error {
	j.plan.Wanted, j.plan.Erase, j.plan.Changes, j.plan.Kernels = nil, false, nil, nil
	if len(wanted) == 0 {
		return nil
	}
	if err := j.fit(ctx, wanted); err != nil {
		return err
	}
	shim, reason := j.KeepLoneShim(j.plan, j.grubUpdates())
	if len(shim) == 0 {
		return nil
	}
	j.frozen.refuse(shim, reason) // another update may need it
	return j.planAnew(ctx, slices.DeleteFunc(j.plan.Wanted, func(c api.PackageChange) bool { return patchset.Has(shim, c) }))
}

// grubUpdates returns the newest version of each installed signed GRUB, if the machine lacks it.
func (j *job) grubUpdates() []api.PackageChange {
	var newer []api.PackageChange
	for _, c := range j.frozen.grubs {
		if c.Installed = j.installed.Newest(c.Name, c.Arch); c.Installed != "" && Older(c.Installed, c.Version) {
			newer = append(newer, c)
		}
	}
	newest, _ := Best(newer, func(api.PackageChange) bool { return true })
	return newest
}

// fetch downloads the packages of the plan. If it keeps some packages back, it returns the rest, which
// need a new plan.
func (j *job) fetch(ctx context.Context) (others []api.PackageChange, err error) {
	if len(j.Begun) == 0 { // after an interruption the solver has them
		if err := j.frozen.FetchAhead(ctx, j.plan.Changes); err != nil {
			return nil, err
		}
	}
	out := &process.Tail{Keep: maxOutput}
	if j.frozen.whyRefused(j.plan.Changes...) == "" {
		err = j.solver.Fetch(ctx, out)
	}
	if j.frozen.whyRefused(j.plan.Changes...) != "" { // the next plan leaves it out
		return j.plan.Wanted, nil
	}
	if err = fetchError(err, out.String()); api.ClassOf(err) != api.ErrorVerify {
		return nil, err
	}
	for _, c := range j.plan.Wanted {
		if reason := refusal(out.String(), j.offers[Spec(c)], Spec(c)); reason != "" {
			j.plan.KeepBack(c, api.KeptSource, reason)
		} else {
			others = append(others, c)
		}
	}
	if len(others) == 0 || len(others) == len(j.plan.Wanted) {
		return nil, err
	}
	return others, nil
}

// refusal returns the line in which a package manager refuses the signature of a package with one
// of these names, or "".
func refusal(output string, names ...string) string {
	for line := range strings.Lines(output) {
		class, reason := Patcher{}.Cause(line)
		if class == api.ErrorVerify && slices.ContainsFunc(strings.Fields(line), func(word string) bool { return slices.Contains(names, strings.Trim(word, `"`)) }) {
			return reason
		}
	}
	return ""
}

// offered returns the versions of the set that the repositories have, and that replace an
// installed version. Machines of several releases can share a set.
func (j *job) offered() (out []api.PackageChange) {
	var others []api.PatchPackage
	var settled []api.PackageChange
	for _, p := range j.Set.Packages {
		switch c := j.change(p); {
		case c.Installed == "":
		case j.installed.Has(p.Name, p.Arch, p.Version):
			settled = append(settled, c)
		case j.offers[Spec(c)] != "" && Older(c.Installed, c.Version) != j.Back:
			out, settled = append(out, c), append(settled, c)
		case !j.Back:
			others = append(others, p)
		}
	}
	for _, p := range others {
		if !patchset.Has(settled, j.change(p)) && j.explainStay(p) {
			settled = append(settled, j.change(p))
		}
	}
	return out
}

func (j *job) change(p api.PatchPackage) api.PackageChange {
	return api.PackageChange{Name: p.Name, Arch: p.Arch, Installed: j.installed.Newest(p.Name, p.Arch), Version: p.Version}
}

// explainStay notes why the machine does not get an approved version. It returns false if the version
// is meant for other machines.
func (j *job) explainStay(p api.PatchPackage) bool {
	c := j.change(p)
	if Older(c.Installed, c.Version) {
		return j.KeepSkipped(j.plan, p, c.Installed)
	}
	if j.offers[Spec(c)] == "" || j.offers[Spec(api.PackageChange{Name: c.Name, Arch: c.Arch, Version: c.Installed})] != "" {
		return false
	}
	j.plan.KeepNewer(c)
	return true
}

// fit adds updates to the plan, as long as the plan stays within the set. It bisects the updates to find
// those that do not fit, so that a few among hundreds cost only a few solver calls.
func (j *job) fit(ctx context.Context, some []api.PackageChange) error {
	t, err := j.try(ctx, some, j.plan.Erase)
	if err != nil || t.fits() {
		return err
	}
	if half := len(some) / 2; half > 0 {
		if err := j.fit(ctx, some[:half]); err != nil {
			return err
		}
		return j.fit(ctx, some[half:])
	}
	if t.refused != "" {
		j.plan.KeepBack(some[0], api.KeptSource, t.refused)
		return nil
	}
	problem := t.problem
	if problem != "" && !j.plan.Erase {
		if t, err = j.try(ctx, some, true); err != nil || t.fits() {
			return err
		}
	}
	if t.problem != "" || t.refused != "" {
		j.plan.KeepBack(some[0], api.KeptOther, problem)
	} else {
		j.KeepBeyond(j.plan, some[0], t.needs, t.removes)
	}
	return nil
}

// trial says why updates do not fit into the set.
type trial struct {
	problem        string // why the solver cannot install the updates
	refused        string // see Frozen.whyRefused
	needs, removes []api.PackageChange
}

func (t trial) fits() bool {
	return t.problem == "" && t.refused == "" && len(t.needs)+len(t.removes) == 0
}

// try has the solver plan additional updates, and adopts the result as the plan if it fits the set.
func (j *job) try(ctx context.Context, more []api.PackageChange, erase bool) (t trial, err error) {
	wanted := slices.Concat(j.plan.Wanted, more)
	all, problem, err := j.solver.Simulate(ctx, wanted, erase)
	if err != nil {
		return t, err
	}
	changes, kernels := j.split(all)
	if slices.ContainsFunc(wanted, func(c api.PackageChange) bool { return !patchset.Has(changes, c) }) {
		t.problem = cmp.Or(problem, "the package manager skips it")
	}
	t.refused = j.frozen.whyRefused(changes...)
	t.needs, t.removes = j.Beyond(changes)
	if t.fits() {
		j.plan.Wanted, j.plan.Erase, j.plan.Changes, j.plan.Kernels = wanted, erase, changes, kernels
	}
	return t, nil
}

// split separates old kernels from other changes. A new kernel is installed beside the others, and
// the oldest is removed according to the machine's own limit.
func (j *job) split(all []api.PackageChange) (changes, kernels []api.PackageChange) {
	for _, c := range all {
		newest := j.installed.Newest(c.Name, c.Arch)
		if c.Version != "" {
			c.Installed = newest
		} else if slices.ContainsFunc(all, func(o api.PackageChange) bool { return o.Name == c.Name && o.Arch == c.Arch && o.Version != "" }) {
			kernels = append(kernels, c)
			continue
		}
		changes = append(changes, c)
	}
	return changes, kernels
}

// Best returns, for each package, the newest version that ok accepts. rest has the newest version of
// each package for which ok accepts none.
func Best(offered []api.PackageChange, ok func(api.PackageChange) bool) (best, rest []api.PackageChange) {
	offered = slices.SortedFunc(slices.Values(offered), func(a, b api.PackageChange) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), version.NewVersion(b.Version).Compare(version.NewVersion(a.Version)))
	})
	for _, c := range offered {
		if ok(c) && !patchset.Has(best, c) {
			best = append(best, c)
		}
	}
	return best, patchset.Merge(slices.Clone(best), offered)[len(best):]
}

// Within reports whether a version is at most the one to which the package manager would upgrade.
// A higher version comes from another vendor, or from a repository with a lower priority.
func Within(updates []api.PackageUpdate, c api.PackageChange) bool {
	return slices.ContainsFunc(updates, func(u api.PackageUpdate) bool {
		return u.Name == c.Name && patchset.SameArch(u.Arch, c.Arch) && !Older(u.Candidate, c.Version)
	})
}
