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

	"redflag/agent/packages/dpkg"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/ownversion"
	"redflag/internal/telemetry"
)

const (
	// dirBefore holds what dpkg had of a package when an install of it began.
	dirBefore  = "before"
	fileBefore = "before.json"
	// fileRemoved is a package that brings back one that was removed but for its
	// configuration.
	fileRemoved = "removed.deb"

	maxBefore = 4 << 20
	// aptArchives holds packages that apt has downloaded.
	aptArchives = "var/cache/apt/archives"
)

// debBefore is what dpkg had of a package when an install of it began.
type debBefore struct {
	Package dpkg.Package `json:"package"`
	// Unfinished are the packages that were half-way before.
	Unfinished []dpkg.Package `json:"unfinished,omitempty"`
	// Files is only written by agents up to 1.0.0.
	Files []savedFile `json:"files,omitempty"`
	// Lost is why the package cannot be brought back, "" if it can.
	Lost string `json:"lost,omitempty"`
}

func (b *debBefore) unfinished(p dpkg.Package) bool {
	return slices.ContainsFunc(b.Unfinished, func(u dpkg.Package) bool { return u.Name == p.Name && u.Arch == p.Arch })
}

// keepBefore keeps the package that is installed now, from wherever it can be had.
func (d *debInstaller) keepBefore(ctx context.Context, job *Job, now dpkg.Package) error {
	dir := d.store.Path(job.New.Name, dirBefore)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make directory for what is installed now: %w", err)
	}
	b := &debBefore{Package: now}
	err := d.keepPackage(ctx, job, now)
	if err != nil && ctx.Err() == nil && job.how().NoRollback {
		job.Log.Warn("package before the install cannot be kept; its publisher allows that", "package", now.String(), telemetry.KeyError, err)
		b.Lost, job.Old, err = err.Error(), nil, nil
	}
	if err != nil {
		return api.Failf(api.ErrorNoPrevious, "%s cannot be kept for a rollback, so nothing was changed: %w; repair the package on the machine, or publish with --no-rollback", now, err)
	}
	if b.Unfinished, err = d.database().Unfinished(ctx); err != nil {
		return err
	}
	return durable.WriteJSON(filepath.Join(dir, fileBefore), b)
}

// readBefore returns what keepBefore kept. An older agent kept nothing but the version
// before.
func (d *debInstaller) readBefore(ctx context.Context, job *Job) (*debBefore, error) {
	b := &debBefore{}
	err := durable.ReadJSON(d.store.Path(job.New.Name, dirBefore, fileBefore), maxBefore, b)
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

// keepPackage makes job.Old the package that is installed now, nil for none.
func (d *debInstaller) keepPackage(ctx context.Context, job *Job, now dpkg.Package) error {
	if !now.Status.Complete() {
		job.Old, job.New.Previous = nil, ""
		if err := d.store.SaveRecord(job.New); err != nil || now.Status == dpkg.NotInstalled {
			return err
		}
		return d.database().Repack(ctx, now, d.store.Path(job.New.Name, dirBefore, fileRemoved))
	}
	if job.Old != nil {
		old, err := dpkg.ReadControl(ctx, d.file(*job.Old))
		if err == nil && old.Version == now.Version {
			return nil
		}
	}
	return d.adopt(ctx, job, now)
}

// adopt puts a package that something else has installed into the store: the file that
// apt still has, or one that is rebuilt from what is installed.
func (d *debInstaller) adopt(ctx context.Context, job *Job, now dpkg.Package) error {
	old := versions.Record{
		Name: job.New.Name, Version: ownversion.Adopted(now.Version), FileName: "package.deb",
		Install: &api.Install{Type: api.InstallDeb},
	}
	err := d.store.Put(&old, func(dir string) error {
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
	job.Old, job.New.Previous = &old, old.FolderName()
	return d.store.SaveRecord(job.New)
}
