package rpm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/durable"
)

// rpm counts a package as installed although its script has failed, so a retry would find nothing to do. The agent
// therefore remembers such versions, and each patch set that has one installs it again until its scripts succeed.

// Blame implements packages.Patcher.
func (Patcher) Blame(ctx context.Context, of *patchset.Job, output string, succeeded bool) ([]patchset.Fault, error) {
	return blame(of, output, succeeded, func() (Packages, error) { return Installed(ctx, "rpm") })
}

func blame(of *patchset.Job, output string, succeeded bool, list func() (Packages, error)) ([]patchset.Fault, error) {
	found := faultsIn(output)
	if succeeded { // anything else is what a script has printed
		found = slices.DeleteFunc(found, func(f patchset.Fault) bool { return !f.Script })
	}
	plan, err := of.Plan()
	if err != nil {
		return found, err
	}
	changes := slices.Concat(plan.All(), plan.Repeats)
	found = traceTriggers(found, changes)
	earlier, err := readUnfinished(of.Scripts)
	if err != nil {
		return found, err
	}
	unfinished := slices.Clone(earlier)
	if succeeded {
		unfinished = slices.DeleteFunc(unfinished, func(c api.PackageChange) bool { return patchset.Has(slices.Concat(plan.Repeats, plan.Changes), c) })
	}
	unfinished = patchset.Merge(onlyInstalled(inDoubt(changes, found, succeeded), list), unfinished)
	if !slices.Equal(earlier, unfinished) {
		err = durable.WriteJSON(of.Scripts, unfinished)
	}
	return found, errors.Join(err, of.Blame(found))
}

// traceTriggers blames the failed trigger of a package that does not change on the change that has fired it.
func traceTriggers(found []patchset.Fault, changes []api.PackageChange) []patchset.Fault {
	var traced faults
	for _, f := range found {
		if !patchset.Has(changes, api.PackageChange{Name: f.Name}) {
			f.Name = cmp.Or(changeNamedBy(f.FiredBy, changes), f.Name)
		}
		f.FiredBy = ""
		traced.add(f)
	}
	return traced
}

// changeNamedBy returns the name of the change with which NAME-VERSION begins, or "". dnf cuts long ones short.
func changeNamedBy(spec string, changes []api.PackageChange) (name string) {
	for _, c := range changes {
		rest, ok := strings.CutPrefix(spec, c.Name+"-")
		if ok && strings.IndexAny(rest, "0123456789") == 0 && len(c.Name) > len(name) {
			name = c.Name
		}
	}
	return name
}

// inDoubt returns the new versions whose scripts may not have done their work. That is all of them after a failure
// without a name.
func inDoubt(changes []api.PackageChange, found []patchset.Fault, succeeded bool) []api.PackageChange {
	nameless := !succeeded && len(found) == 0
	return slices.DeleteFunc(slices.Clone(changes), func(c api.PackageChange) bool {
		failed := slices.ContainsFunc(found, func(f patchset.Fault) bool { return f.Script && f.Name == c.Name })
		return c.Version == "" || !failed && !nameless
	})
}

// onlyInstalled drops the versions that rpm has not got to, as after the timeout of a lock. If rpm does not answer, all stay.
func onlyInstalled(versions []api.PackageChange, list func() (Packages, error)) []api.PackageChange {
	if len(versions) == 0 {
		return nil
	}
	installed, err := list()
	return slices.DeleteFunc(versions, func(c api.PackageChange) bool { return err == nil && !installed.Has(c.Name, c.Arch, c.Version) })
}

func readUnfinished(file string) (all []api.PackageChange, err error) {
	err = durable.ReadJSON(file, api.MaxPatchSet, &all)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read which scripts have failed: %w; if the machine is healthy, delete %s", err, file)
	}
	return all, nil
}

// IsUnfinishedKernel reports whether a script of the kernel with this release has failed. file is patchset.Job.Scripts.
func IsUnfinishedKernel(file, release string) (bool, error) {
	unfinished, err := readUnfinished(file)
	return slices.ContainsFunc(unfinished, func(c api.PackageChange) bool { return IsRelease(c.Version, c.Arch, release) }), err
}

// planRepeats adds the installed versions of the set to the plan whose scripts have to run again, and fetches them.
func (j *job) planRepeats(ctx context.Context) error {
	if j.Back || j.DryRun {
		return nil
	}
	unfinished, err := readUnfinished(j.Scripts)
	if err != nil {
		return err
	}
	for _, c := range unfinished {
		duplicate := slices.ContainsFunc(j.plan.Result.Failed, func(k api.KeptPackage) bool { return k.Name == c.Name })
		replaced := patchset.Has(j.plan.Changes, c) || !j.installed.Has(c.Name, c.Arch, c.Version)
		switch {
		case duplicate || replaced || !j.Allows(c):
		case j.offers[Spec(c)] != "":
			j.plan.Repeats = append(j.plan.Repeats, c)
		case j.frozen.approved[c.Name] != nil:
			j.plan.Fail(c, "its script has failed, and no repository has the package for another try")
		}
	}
	if j.Ahead || len(j.plan.Repeats) == 0 {
		return nil
	}
	if err := j.frozen.FetchAhead(ctx, j.plan.Repeats); err != nil {
		return err
	}
	out := &process.Tail{Keep: maxOutput}
	err = j.solver.FetchRepeats(ctx, out)
	return fetchError(err, out.String())
}
