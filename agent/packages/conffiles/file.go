package conffiles

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"syscall"

	"redflag/internal/base/durable"
)

// MaxFile bounds a file that is kept, in bytes. A larger one is left to dpkg.
const MaxFile = 64 << 20

// File is the state of a path. The zero value stands for something that cannot be kept, such as a device.
type File struct {
	Path    string      `json:"path"`
	Missing bool        `json:"missing,omitempty"`
	Link    string      `json:"link,omitempty"`
	Content []byte      `json:"content"`
	Mode    fs.FileMode `json:"mode,omitempty"`
	UID     int         `json:"uid,omitempty"`
	GID     int         `json:"gid,omitempty"`
}

// readFile does not follow a link.
func readFile(path string) (File, error) {
	f := File{Path: path}
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		f.Missing = true
		return f, nil
	case errors.Is(err, syscall.ENOTDIR):
		return File{}, nil
	case err != nil:
		return File{}, err
	case info.Mode()&fs.ModeSymlink != 0:
		f.Link, err = os.Readlink(path)
		return f, err
	case !info.Mode().IsRegular() || info.Size() > MaxFile:
		return File{}, nil
	}
	f.Mode = info.Mode()
	f.UID, f.GID = ownerOf(info)
	f.Content, err = durable.ReadFile(path, MaxFile)
	return f, err
}

// Restore puts the path into this state. It writes nothing if the path has the state, or has
// become something that cannot be kept.
func (f File) Restore() error {
	if f.Path == "" {
		return nil
	}
	now, err := readFile(f.Path)
	if err != nil || now.Path == "" || reflect.DeepEqual(now, f) {
		return err
	}
	if f.Missing {
		return os.Remove(f.Path)
	}
	if err := os.MkdirAll(filepath.Dir(f.Path), 0o755); err != nil {
		return err
	}
	if f.Link != "" {
		_ = os.Remove(f.Path) // Symlink fails if it is still there
		return os.Symlink(f.Link, f.Path)
	}
	if err := durable.WriteFile(f.Path, f.Content, f.Mode.Perm()); err != nil {
		return err
	}
	return errors.Join(os.Chown(f.Path, f.UID, f.GID), os.Chmod(f.Path, f.Mode))
}
