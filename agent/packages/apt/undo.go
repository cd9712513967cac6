package apt

import (
	"context"
	"slices"
	"strings"

	"redflag/agent/packages/patchset"
	"redflag/agent/process"
	"redflag/api"
)

// noteUndo adds the inverse of the plan to it.
func (j *job) noteUndo(ctx context.Context) error {
	if j.Back || j.Ahead || j.Rehearsal || len(j.plan.Changes) == 0 {
		return nil
	}
	text, err := process.Ask(ctx, process.Question{Argv: append(j.program("apt-mark"), "showmanual"), Env: env})
	if err != nil {
		return wrap("read apt's marks", err)
	}
	manual := strings.Fields(text)
	for _, c := range slices.Concat(j.plan.Changes, j.plan.Unneeded) {
		u := patchset.Inverse(c)
		u.Manual = slices.Contains(manual, j.key(c.Name, c.Arch))
		j.plan.Undo = append(j.plan.Undo, u)
	}
	return nil
}

// solveUndo plans a whole rollback. If apt cannot make all changes, for example because a package that was installed
// since needs one of the set, it plans the downgrades and then adds each other change that is possible.
func (j *job) solveUndo(ctx context.Context, take []choice) error {
	j.plan.Undo = j.Undo
	var all []api.PackageChange
	for _, u := range j.Undo {
		all = append(all, u.PackageChange)
	}
	if err := j.pin(take); err != nil || j.tryPlan(ctx, all) {
		return err
	}
	if err := j.settle(ctx, take); err != nil {
		return err
	}
	for _, c := range all {
		if (c.Installed == "" || c.Version == "") && !patchset.Has(j.plan.Changes, c) {
			j.tryPlan(ctx, append(slices.Clone(j.plan.Changes), c))
		}
	}
	return context.Cause(ctx)
}

// tryPlan replaces the plan if apt can make all wanted changes within the set.
func (j *job) tryPlan(ctx context.Context, wanted []api.PackageChange) bool {
	changes, _, err := j.simulate(ctx, j.upgrade(wanted)...)
	needs, removes := j.Beyond(changes)
	if err != nil || len(needs)+len(removes) > 0 {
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
func (j *job) restoreMarks() (commands [][]string) {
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
	for _, mark := range []string{"manual", "auto"} {
		if len(marks[mark]) > 0 {
			commands = append(commands, slices.Concat(j.program("apt-mark"), []string{quiet, mark}, qualified(marks[mark])))
		}
	}
	return commands
}
