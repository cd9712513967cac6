package rpm

import (
	"context"
	"slices"

	"redflag/agent/packages/patchset"
	"redflag/api"
)

// Rollback is what remains of a patch set on a machine. In each change, Installed is the version that the set has
// left, and Version the one before.
type Rollback struct {
	// Downgrades need their previous version from a repository.
	Downgrades []api.PackageChange
	// Kernels are the packages of kernels that the set has installed beside the previous ones.
	Kernels []api.PackageChange
	// Added and Removed are changes that a rollback does not undo.
	Added, Removed []api.PackageChange
	// Foreign are the packages that somebody has changed since. Their Version is the present one.
	Foreign []api.PackageChange
}

// Remaining compares the installed packages with the inverse of a patch set.
func Remaining(undo []patchset.Undo, installed Packages, kernels Kernels) (r Rollback) {
	for _, u := range undo {
		c := u.PackageChange
		switch have := installed.Newest(c.Name, c.Arch); {
		case have == c.Version:
		case have != c.Installed:
			r.Foreign = append(r.Foreign, api.PackageChange{Name: c.Name, Version: have})
		case c.Installed == "":
			r.Removed = append(r.Removed, c)
		case c.Version == "" && !kernels.cameWithImage(c, undo):
			r.Added = append(r.Added, c)
		case c.Version == "", slices.Contains(kernels.Parts, c.Name) && len(installed[c.Name+"."+c.Arch]) > 1:
			r.Kernels = append(r.Kernels, c)
		default:
			r.Downgrades = append(r.Downgrades, c)
		}
	}
	return r
}

// cameWithImage reports whether an added package is a part of a kernel that the set has upgraded.
func (k Kernels) cameWithImage(added api.PackageChange, undo []patchset.Undo) bool {
	return slices.Contains(k.Parts, added.Name) && slices.ContainsFunc(undo, func(u patchset.Undo) bool {
		return slices.Contains(k.Images, u.Name) && u.Version != "" && u.Installed == added.Installed
	})
}

// noteUndo adds the inverse of the plan to it. A rehearsal notes what a rollback would not undo instead.
func (j *job) noteUndo(ctx context.Context) error {
	if j.DryRun {
		return j.noteLasting(ctx)
	}
	for _, c := range j.plan.Changes {
		j.plan.Undo = append(j.plan.Undo, patchset.Inverse(c))
	}
	return nil
}

// noteLasting lists the changes that a rollback would not undo.
func (j *job) noteLasting(ctx context.Context) error {
	kernels, err := InstalledKernels(ctx)
	if err != nil {
		return err
	}
	for _, c := range j.plan.Changes {
		k := api.KeptPackage{Name: c.Name, Arch: c.Arch, Version: c.Installed, Cause: api.KeptOther}
		switch {
		case c.Installed == "":
			k.Version = c.Version
			k.Reason = "it is added, and would stay installed unless it belongs to a new kernel"
		case c.Version == "":
			k.Reason = "it is removed, and would return only if another package needs it"
		case slices.Contains(kernels.Parts, c.Name), j.offers[Spec(patchset.Inverse(c).PackageChange)] != "":
			continue
		default:
			k.Reason = "the repositories no longer have this version"
		}
		j.plan.Result.Unsaved = append(j.plan.Result.Unsaved, k)
	}
	return nil
}
