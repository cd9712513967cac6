package apt

import (
	"context"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/distro/kernelname"
)

// noteUndo adds the inverse of the plan to it.
func (j *job) noteUndo(ctx context.Context) error {
	if j.Back || j.Ahead || j.DryRun || len(j.plan.Changes) == 0 {
		return nil
	}
	manual, err := j.manual(ctx)
	if err != nil {
		return err
	}
	for _, c := range slices.Concat(j.plan.Changes, j.plan.Unneeded) {
		u := patchset.Inverse(c)
		u.Manual = manual(c)
		j.plan.Undo = append(j.plan.Undo, u)
	}
	return nil
}

// Manual returns a function that reports whether a package is marked as manual. The job must have been prepared.
func (m *Manager) Manual(ctx context.Context, of *patchset.Job) (func(api.PackageChange) bool, error) {
	j := &job{Manager: m, Job: of}
	if err := j.readInstalled(ctx); err != nil {
		return nil, err
	}
	return j.manual(ctx)
}

func (j *job) manual(ctx context.Context) (func(api.PackageChange) bool, error) {
	text, err := process.Ask(ctx, process.Question{Argv: append(j.program("apt-mark"), "showmanual"), Env: env})
	keys := strings.Fields(text)
	return func(c api.PackageChange) bool { return slices.Contains(keys, j.key(c.Name, c.Arch)) }, wrap("read apt's marks", err)
}

// solveUndo plans a whole rollback. If apt cannot make all changes, for example because a package that was installed
// since needs one of the set, it plans the downgrades and then adds each other change that is possible.
func (j *job) solveUndo(ctx context.Context, take []choice) error {
	j.plan.Undo = j.Undo
	manual, err := j.manual(ctx)
	if err != nil {
		return err
	}
	var restores, removals []api.PackageChange
	for _, u := range j.Undo {
		switch {
		case u.Unfinished(): // apt finishes it without listing a change
		case u.Version != "":
			restores = append(restores, u.PackageChange)
		case manual(u.PackageChange) && !u.Manual: // an administrator has asked for it since
			j.Set.Removals = slices.DeleteFunc(j.Set.Removals, func(name string) bool { return name == u.Name })
		default:
			removals = append(removals, u.PackageChange)
		}
	}
	if err := j.pin(take); err != nil || j.tryPlan(ctx, slices.Concat(restores, removals)) {
		return err
	}
	if err := j.settle(ctx, take); err != nil {
		return err
	}
	j.extendPlan(ctx, restores, removals)
	return context.Cause(ctx)
}

// extendPlan adds each change that is possible. If a package cannot be restored, it adds only the removals of kernels:
// any other added package may be the replacement.
func (j *job) extendPlan(ctx context.Context, restores, removals []api.PackageChange) {
	unplanned := func(c api.PackageChange) bool { return !patchset.Has(j.plan.Changes, c) }
	for _, c := range restores {
		if c.Installed == "" && unplanned(c) {
			j.tryPlan(ctx, append(slices.Clone(j.plan.Changes), c))
		}
	}
	partial := slices.ContainsFunc(restores, unplanned)
	for _, c := range removals {
		unit := []api.PackageChange{c}
		if release := kernelname.VersionOf(c.Name); release != "" {
			unit = slices.DeleteFunc(slices.Clone(removals), func(r api.PackageChange) bool { return kernelname.VersionOf(r.Name) != release })
		} else if partial {
			continue
		}
		if unplanned(c) {
			j.tryPlan(ctx, slices.Concat(j.plan.Changes, unit))
		}
	}
}

// splitsKernel reports whether the changes remove a package of a kernel, and leave its image or another added package of it.
func (j *job) splitsKernel(changes []api.PackageChange) bool {
	for _, p := range j.installed {
		release := kernelname.VersionOf(p.Name)
		if release == "" || patchset.Has(changes, api.PackageChange{Name: p.Name, Arch: p.Arch}) {
			continue
		}
		added := slices.ContainsFunc(j.Undo, func(u patchset.Undo) bool { return u.Name == p.Name && u.Version == "" })
		loses := slices.ContainsFunc(changes, func(c api.PackageChange) bool { return c.Version == "" && kernelname.VersionOf(c.Name) == release })
		if loses && (added || kernelname.IsImage(p.Name)) {
			return true
		}
	}
	return false
}

// tryPlan replaces the plan if apt can make all wanted changes within the set.
func (j *job) tryPlan(ctx context.Context, wanted []api.PackageChange) bool {
	changes, _, err := j.simulate(ctx, append(j.upgrade(wanted), "--remove")...) // a package may conflict with its replacement
	needs, removes := j.Beyond(changes)
	if err != nil || len(needs)+len(removes) > 0 || j.splitsKernel(changes) {
		return false
	}
	if slices.ContainsFunc(wanted, func(c api.PackageChange) bool { return !patchset.Has(changes, c) }) {
		return false
	}
	j.plan.Changes = changes
	return true
}

// restoreMarks returns the commands that restore the marks after a rollback. apt marks a package as automatic when
// it becomes a transitional one. A package that has become manual stays so: an administrator may have asked for it.
func (j *job) restoreMarks() [][]string {
	marks := map[string][]api.PackageChange{}
	for _, u := range j.plan.Undo {
		switch {
		case u.Version == "" || !patchset.Has(j.plan.Changes, u.PackageChange):
		case u.Manual:
			marks["manual"] = append(marks["manual"], u.PackageChange)
		case u.Installed == "":
			marks["auto"] = append(marks["auto"], u.PackageChange)
		}
	}
	return j.markCommands(marks)
}

// markCommands returns the commands that give packages the marks under which they are listed.
func (j *job) markCommands(marks map[string][]api.PackageChange) (commands [][]string) {
	for _, mark := range []string{"manual", "auto"} {
		if len(marks[mark]) > 0 {
			commands = append(commands, slices.Concat(j.program("apt-mark"), []string{quiet, mark}, qualified(marks[mark])))
		}
	}
	return commands
}
