package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"redflag/agent/host/versions"
	"redflag/agent/packages/conffiles"
	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/base/durable"
)

const (
	// fileConffiles is the file in a version's directory that holds the configuration files from before its install.
	fileConffiles = ".conffiles"
	// FileRestoring is the file that holds the plan (a conffiles.Rollback) while configuration files are being
	// restored.
	FileRestoring = "restoring.json"
	maxConffiles  = 1 << 30 // bytes
)

// ConfigKeeper saves and restores the configuration files of Debian packages for a job. The zero value does
// nothing, and is used on machines without dpkg.
type ConfigKeeper struct {
	Store    *versions.Store
	Database dpkg.Database
	Job      *Job
	// immediate is true if a failed install is rolled back at once, and not later by a command.
	immediate bool
}

// readSaved returns the configuration files that were saved before r was installed. It returns nothing if the agent that
// installed r saved none.
func (c ConfigKeeper) readSaved(r *versions.Record) (all []conffiles.Package, err error) {
	err = durable.ReadJSON(c.Store.Files(r, fileConffiles), maxConffiles, &all)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return all, err
}

// Save stores the current configuration files of the packages that are about to change. Files that an earlier attempt to install
// the same version has saved are kept too.
func (c ConfigKeeper) Save(ctx context.Context, changes []api.PackageChange, debs []string) error {
	all, err := conffiles.Read(ctx, c.Database, changes, debs)
	if err != nil {
		return fmt.Errorf("keep configuration: %w", err)
	}
	last, err := c.Store.Current(c.Job.New.Name)
	if err != nil {
		return err
	}
	if last == nil || last.Version != c.Job.New.Version {
		last = &c.Job.New
	}
	earlier, err := c.readSaved(last)
	if err != nil {
		return err
	}
	for _, e := range earlier {
		if !slices.ContainsFunc(all, func(p conffiles.Package) bool { return p.Is(e.Name, e.Arch, e.Version) }) {
			all = append(all, e)
		}
	}
	return durable.WriteJSON(c.Store.Files(&c.Job.New, fileConffiles), all)
}

// RollBack calls run, which downgrades the packages, and restores their saved configuration files. undone is the version that is
// being rolled back; the files were saved before its install. The plan is written to disk first, so that the rollback continues
// the same way after a restart of the agent.
func (c ConfigKeeper) RollBack(ctx context.Context, undone *versions.Record, changes []api.PackageChange, run func() error) error {
	if c.Store == nil {
		return run()
	}
	file := c.Store.Path(c.Job.New.Name, FileRestoring)
	r := &conffiles.Rollback{}
	err := durable.ReadJSON(file, maxConffiles, r)
	if errors.Is(err, fs.ErrNotExist) {
		r, err = c.beginRollback(ctx, undone, changes, file)
	}
	if err != nil {
		return fmt.Errorf("restore configuration: %w", err)
	}
	err = run()
	if errors.Is(err, transaction.ErrDetached) {
		return err
	}
	if endErr := r.End(ctx, c.Database); endErr != nil {
		return errors.Join(err, fmt.Errorf("restore configuration: %w", endErr))
	}
	return errors.Join(err, os.Remove(file))
}

func (c ConfigKeeper) beginRollback(ctx context.Context, undone *versions.Record, changes []api.PackageChange, file string) (*conffiles.Rollback, error) {
	saved, err := c.readSaved(undone)
	if err != nil {
		return nil, err
	}
	r, err := conffiles.Plan(ctx, c.Database, changes, saved, c.immediate)
	if err != nil {
		return nil, err
	}
	if err := durable.WriteJSON(file, r); err != nil {
		return nil, err
	}
	_ = r.Begin(ctx, c.Database) // End repeats this work, and reports a failure
	return r, nil
}
