package apt

import (
	"context"
	"maps"
	"slices"
	"time"

	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/api"
)

// A second dist-upgrade would not finish the first: apt repairs a half-upgraded machine with removals of its own choice,
// and ignores the recommendations of packages that are unpacked already. So the rest of the first plan is asked for by name.

// interrupted reports whether the job continues an install whose files are still in its directory, and so needs no link.
func (j *job) interrupted() bool { return len(j.Begun) > 0 }

// hasBegun reports whether dpkg has worked on a plan. A machine that is back at a snapshot starts afresh.
func (j *job) hasBegun(first *patchset.Plan) bool {
	if len(first.Changes) == 0 {
		return false
	}
	touched := func(c api.PackageChange) bool {
		have, ok := j.installed[j.key(c.Name, c.Arch)]
		return have.Version == c.Version || (ok && have.Status != dpkg.Installed)
	}
	return j.interrupted() || j.Codename() == j.Set.Upgrade.To || slices.ContainsFunc(first.Changes, touched)
}

// continueUpgrade plans the rest of an upgrade that was interrupted or has failed.
func (j *job) continueUpgrade(ctx context.Context, first *patchset.Plan) error {
	if !j.DryRun && !j.Ahead {
		if err := j.repair(ctx, j.Job); err != nil {
			return err
		}
		if err := j.readInstalled(ctx); err != nil {
			return err
		}
	}
	wanted := j.Begun
	if !j.interrupted() {
		wanted = slices.DeleteFunc(slices.Clone(first.Changes), j.removedSince)
		if err := j.loadNewSources(ctx); err != nil {
			return err
		}
	}
	err := j.planWith(ctx, append([]string{"--no-install-recommends", "install"}, j.remainder(wanted)...)...)
	if err != nil { // an administrator has changed the machine, or a later set has other packages
		err = j.planWith(ctx, "--fix-broken", "dist-upgrade")
	}
	if err != nil {
		return j.unrepaired(ctx, err)
	}
	j.plan.Continues = true
	j.keepMarks(first)
	return j.noteLeftBehind(ctx)
}

// removedSince reports whether a package that was to be upgraded is gone, as when an administrator removes one that fails.
func (j *job) removedSince(c api.PackageChange) bool {
	_, ok := j.installed[j.key(c.Name, c.Arch)]
	return c.Installed != "" && !ok
}

// remainder returns the arguments of apt-get install for the changes that the machine still lacks.
func (j *job) remainder(changes []api.PackageChange) (args []string) {
	reinstall := slices.ContainsFunc(changes, j.needsReinstall)
	if reinstall {
		args = append(args, "--reinstall")
	}
	for _, c := range changes {
		key := j.key(c.Name, c.Arch)
		have, ok := j.installed[key]
		switch {
		case c.Version == "" && ok:
			args = append(args, key+"-")
		case c.Version == "":
		case !ok || older(have.Version, c.Version) || have.NeedsUnpack():
			args = append(args, key)
		case have.Status != dpkg.Installed && !reinstall: // apt cannot reinstall it, and configures it anyway
			args = append(args, key)
		}
	}
	return args
}

// noteMarks fills Plan.Marks.
func (j *job) noteMarks(ctx context.Context) error {
	if j.DryRun || j.Ahead {
		return nil
	}
	manual, err := j.manual(ctx)
	if err != nil {
		return err
	}
	j.plan.Marks = map[string][]api.PackageChange{}
	for _, c := range j.plan.Changes {
		mark := "auto"
		if manual(c) {
			mark = "manual"
		}
		if c.Version != "" {
			j.plan.Marks[mark] = append(j.plan.Marks[mark], c)
		}
	}
	return nil
}

// keepMarks takes over the marks of the packages that the machine has or gets.
func (j *job) keepMarks(first *patchset.Plan) {
	j.plan.Marks = maps.Clone(first.Marks)
	for mark, all := range j.plan.Marks {
		j.plan.Marks[mark] = slices.DeleteFunc(slices.Clone(all), func(c api.PackageChange) bool {
			_, ok := j.installed[j.key(c.Name, c.Arch)]
			return !ok && !patchset.Has(j.plan.Changes, c)
		})
	}
}

// upgradeCommand is Command for a release upgrade. apt runs even without changes, to finish what is unpacked.
func (j *job) upgradeCommand(scriptTime time.Duration) transaction.Command {
	c := transaction.Command{Argv: j.argv(j.upgrade(nil, quiet, "--yes", "--no-download")...), Env: j.installEnv(), Timeout: scriptTime}
	if j.plan.Continues { // apt marks the packages that are asked for by name as manual
		c.After = j.markCommands(j.plan.Marks)
	}
	return c
}
