package install

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/agent/host/versions"
	"redflag/agent/packages/dpkg"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/ownversion"
)

const (
	// dirBefore is the directory that holds the package's state from before the install, for a rollback.
	dirBefore  = "before"
	fileBefore = "before.json"
	// fileRemoved is a rebuilt .deb file, with which a rollback restores a package that was removed but still had
	// its configuration.
	fileRemoved = "removed.deb"

	maxBefore = 4 << 20
	// aptArchives holds packages that apt has downloaded.
	aptArchives = "var/cache/apt/archives"
)

// debBefore is dpkg's state of a package at the start of an install.
type debBefore struct {
	Package dpkg.Package `json:"package"`
	// Unfinished lists the packages that were already half-installed before the install.
	Unfinished []dpkg.Package `json:"unfinished,omitempty"`
	// Files is read from stored data, and never written. See savedFile.
	Files []savedFile `json:"files,omitempty"`
	// Lost says why a rollback cannot restore the package. It is empty if a rollback can.
	Lost string `json:"lost,omitempty"`
}

func (b *debBefore) wasUnfinished(p dpkg.Package) bool {
	return slices.ContainsFunc(b.Unfinished, func(u dpkg.Package) bool { return u.Name == p.Name && u.Arch == p.Arch })
}

// saveStateBefore saves the currently installed package and dpkg's state, so that a rollback can restore them. It fails if the
// package cannot be saved, unless the payload allows that. For a version that must stay, it saves only dpkg's state.
func (d *debInstaller) saveStateBefore(ctx context.Context, job *Job, now dpkg.Package) error {
	dir := d.Store.Path(job.New.Name, dirBefore)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make directory for what is installed now: %w", err)
	}
	b := &debBefore{Package: now}
	var err error
	if !job.MustStay() {
		err = d.saveInstalledPackage(ctx, job, now)
	}
	if err != nil && ctx.Err() == nil && job.Spec().NoRollback {
		job.Log.Warn("package before the install cannot be kept; its publisher allows that", "package", now.String(), telemetry.KeyError, err)
		b.Lost = err.Error()
		job.Old = nil
		err = nil
	}
	if err != nil {
		return api.Failf(api.ErrorNoPrevious, "%s cannot be kept for a rollback, so nothing was changed: %w; repair the package on the machine, or publish with --no-rollback", now, err)
	}
	b.Unfinished, err = d.database().Unfinished(ctx)
	if err != nil {
		return err
	}
	return durable.WriteJSON(filepath.Join(dir, fileBefore), b)
}

// readBefore returns dpkg's state from before the install. The agent that began the install may not have saved that state.
// The function then assumes that the package was not installed.
func (d *debInstaller) readBefore(ctx context.Context, job *Job) (*debBefore, error) {
	b := &debBefore{}
	err := durable.ReadJSON(d.Store.Path(job.New.Name, dirBefore, fileBefore), maxBefore, b)
	if errors.Is(err, fs.ErrNotExist) {
		next, err := dpkg.ReadControl(ctx, d.file(job.New))
		b.Package = dpkg.Package{Name: next.Package, Status: dpkg.NotInstalled}
		return b, err
	}
	if err != nil {
		return nil, fmt.Errorf("read what was installed before: %w", err)
	}
	return b, nil
}

// saveInstalledPackage makes sure that the store has the currently installed version of the package, and sets job.Old to that
// version. If the package is not fully installed, job.Old becomes nil.
func (d *debInstaller) saveInstalledPackage(ctx context.Context, job *Job, now dpkg.Package) error {
	if !now.Status.Complete() {
		job.Old = nil
		job.New.Previous = ""
		if err := d.Store.SaveRecord(job.New); err != nil || now.Status == dpkg.NotInstalled {
			return err
		}
		return d.database().Repack(ctx, now, d.Store.Path(job.New.Name, dirBefore, fileRemoved))
	}
	if job.Old != nil {
		old, err := dpkg.ReadControl(ctx, d.file(*job.Old))
		if err == nil && old.Version == now.Version {
			return nil
		}
	}
	return d.importInstalled(ctx, job, now)
}

// importInstalled adds a package that RedFlag did not install to the store, so that a rollback can return to it. It
// copies the .deb file from apt's cache, or rebuilds one from the installed files.
func (d *debInstaller) importInstalled(ctx context.Context, job *Job, now dpkg.Package) error {
	old := versions.Record{
		Name: job.New.Name, Version: ownversion.Adopted(now.Version), FileName: "package.deb",
		Install: &api.Install{Type: api.InstallDeb},
	}
	err := d.Store.Put(&old, func(dir string) error {
		to := filepath.Join(dir, old.FileName)
		name := fmt.Sprintf("%s_%s_%s.deb", now.Name, strings.ReplaceAll(now.Version, ":", "%3a"), now.Arch)
		cached, err := os.Open(filepath.Join(d.database().Root(), aptArchives, name))
		if err != nil {
			return d.database().Repack(ctx, now, to)
		}
		defer cached.Close()
		return durable.WriteSynced(to, 0o644, func(w io.Writer) error { _, err := io.Copy(w, cached); return err })
	})
	if err != nil {
		return err
	}
	job.Log.Info("package before the install is kept", "package", now.String())
	job.Old = &old
	job.New.Previous = old.FolderName()
	return d.Store.SaveRecord(job.New)
}
