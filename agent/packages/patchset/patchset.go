// Package patchset describes the install of an approved patch set on one machine, in the
// terms that package managers and their callers share.
//
// A package manager sees the package sources as they were when the set was approved, so that
// every machine gets what the first machine tested. This package must never run a program.
package patchset

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/distro/excluded"
)

const (
	// FetchTime limits the download of all packages: links can be slow, and metered.
	FetchTime = 24 * time.Hour
	// LockTime is how long a package manager waits for another one.
	LockTime = 10 * time.Minute
)

// Job is one installation of a patch set.
type Job struct {
	// Set is what to install, and File where it is on the disk.
	Set  *api.PatchSet
	File string
	// Foreign has the indexes that LimitTo has taken out of Set.
	Foreign []api.SkippedSource
	// Confined says that only packages count that the machine verifies with its own keys; see api.Install.
	Confined bool
	// Excluded are the packages that the machine keeps back, although Set may have them.
	Excluded excluded.Packages
	// Back says that the versions are older than the installed ones.
	Back bool
	// Undo is what remains to be done of a whole rollback. Set allows exactly these changes.
	Undo []Undo
	// InPart limits Undo to the packages in Broken, and to what the machine needs besides to meet all dependencies.
	InPart bool
	Broken []api.PackageChange
	// DryRun says that the job only plans, and fetches no packages.
	DryRun bool
	// Ahead says that the job fetches packages for a later job, and changes nothing.
	Ahead bool
	// BeforeRepair is called before Prepare finishes the work of an interrupted package manager, which changes
	// the machine. An error stops Prepare. It may be nil.
	BeforeRepair func() error
	// Afford is called before the packages of a plan are fetched. It may be nil.
	Afford Afford
	// Stop is closed when the agent stops. Nothing else interrupts a repair.
	Stop <-chan struct{}
	// ScriptTime is the timeout of a package's script while Prepare finishes half-installed packages.
	ScriptTime time.Duration
	// Begun are the changes of an interrupted plan that the job continues.
	Begun []api.PackageChange
	// FirstPlan is the file with the plan of a release upgrade, from the change of the sources until its success.
	FirstPlan string
	// History is the file with the versions that patch sets have installed on this machine.
	History string
	// Scripts is the file with the installed versions whose scripts have failed, where the package manager does not note that.
	Scripts string
	// Saved is the directory with the packages that patch sets have replaced, for their rollback.
	Saved string
	// Dir is a directory that only this job uses.
	Dir string
	// Binary is the path of redflag on this machine, and Socket that of its agent.
	Binary, Socket string
}

// Afford returns an error if the packages for changes must not be fetched now. request adds the installed version to a
// package.
type Afford func(ctx context.Context, set *api.PatchSet, changes []api.PackageChange, request func(api.PatchPackage) local.Request) error

// MayFetch calls j.Afford.
func (j *Job) MayFetch(ctx context.Context, p *Plan, request func(api.PatchPackage) local.Request) error {
	if j.Afford == nil {
		return nil
	}
	set := *j.Set
	if p.Files != nil {
		set.Packages = slices.DeleteFunc(slices.Clone(set.Packages), func(x api.PatchPackage) bool { return !slices.Contains(p.Files, x.SHA256) })
	}
	return j.Afford(ctx, &set, p.Changes, request)
}

// Clear removes the files of the job.
func (j *Job) Clear() error { return os.RemoveAll(j.Dir) }

// Missing returns the error for a file that a job needs and could not get.
func Missing(what string, err error) error {
	return api.Failf(cmp.Or(api.ClassOf(err), api.ErrorNetwork), "%s was not fetched: %w", what, err)
}

// ErrUnfinished is part of the error of a job with Ahead that may only have failed because it must not repair.
var ErrUnfinished = errors.New("the package manager has unfinished work")
