package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"redflag/agent/packages/dpkg"
	"redflag/internal/durable"
)

// maxConffile bounds a configuration file that is kept, in bytes.
const maxConffile = 64 << 20

// besideConffile are the endings of what dpkg puts beside a configuration file.
var besideConffile = []string{"", ".dpkg-new", ".dpkg-dist", ".dpkg-old"}

// savedFile is a configuration file as it was before an install.
type savedFile struct {
	Path string `json:"path"` // with all links followed
	// Copy names the kept content, "" where there was no file.
	Copy string      `json:"copy,omitempty"`
	Mode fs.FileMode `json:"mode,omitempty"`
	UID  int         `json:"uid,omitempty"`
	GID  int         `json:"gid,omitempty"`
}

// saveConffiles keeps the configuration files of the installed package and those that
// the new one brings, and notes which of them are missing.
func (d *debInstaller) saveConffiles(ctx context.Context, job *Job, now dpkg.Package, dir string) ([]savedFile, error) {
	paths, err := dpkg.ArchiveConffiles(ctx, d.file(job.New))
	if err != nil {
		return nil, err
	}
	if now.Status != dpkg.NotInstalled {
		have, err := d.database().Conffiles(ctx, now)
		if err != nil {
			return nil, err
		}
		for _, c := range have {
			paths = append(paths, c.Path)
		}
	}
	slices.Sort(paths)
	var out []savedFile
	for i, path := range slices.Compact(paths) {
		for _, suffix := range besideConffile {
			f, err := saveFile(filepath.Join(d.database().Root(), path+suffix), dir, strconv.Itoa(i)+suffix)
			if err != nil {
				return nil, fmt.Errorf("keep configuration: %w", err)
			}
			if f.Path != "" {
				out = append(out, f)
			}
		}
	}
	return out, nil
}

// saveFile copies path to dir/name. If the file is missing, only Path is set in the result. If it is not a
// regular file, the result is the zero value.
func saveFile(path, dir, name string) (savedFile, error) {
	followed, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) {
		return savedFile{Path: path}, nil
	}
	if err != nil {
		return savedFile{}, err
	}
	info, err := os.Stat(followed)
	if err != nil || !info.Mode().IsRegular() {
		return savedFile{}, err
	}
	content, err := durable.ReadFile(followed, maxConffile)
	if err != nil {
		return savedFile{}, err
	}
	out := savedFile{Path: followed, Copy: name, Mode: info.Mode()}
	out.UID, out.GID = ownerOf(info)
	return out, durable.WriteFile(filepath.Join(dir, name), content, 0o600)
}

// restoreFiles makes the configuration files what they were before the install.
func (d *debInstaller) restoreFiles(job *Job, b *debBefore) error {
	var errs []error
	for _, f := range b.Files {
		if err := f.restore(d.store.Path(job.New.Name, dirBefore)); err != nil {
			errs = append(errs, fmt.Errorf("restore %s: %w", f.Path, err))
		}
	}
	return errors.Join(errs...)
}

func (f savedFile) restore(dir string) error {
	if f.Copy == "" {
		if err := os.Remove(f.Path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	want, err := durable.ReadFile(filepath.Join(dir, f.Copy), maxConffile)
	if err != nil {
		return err
	}
	if info, err := os.Stat(f.Path); err == nil && info.Mode() == f.Mode {
		uid, gid := ownerOf(info)
		if now, err := durable.ReadFile(f.Path, maxConffile); err == nil && string(now) == string(want) && uid == f.UID && gid == f.GID {
			return nil
		}
	}
	if err := os.MkdirAll(filepath.Dir(f.Path), 0o755); err != nil {
		return err
	}
	if err := durable.WriteFile(f.Path, want, f.Mode.Perm()); err != nil {
		return err
	}
	return os.Chown(f.Path, f.UID, f.GID)
}
