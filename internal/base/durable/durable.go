// Package durable writes files that survive a crash at any moment: a file has
// either its old or its new content, and the new one once the function has
// returned. It also reads files within a size limit, and measures free disk space.
//
// It must never know what the files contain.
package durable

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// WriteFile replaces the content of path atomically. It writes a temporary file in
// the same directory, syncs it, and renames it. On failure it removes the temporary
// file.
func WriteFile(path string, data []byte, perm fs.FileMode) error {
	return replace(path, data, perm, nil)
}

// Rewrite is WriteFile for an existing file that an administrator looks after. The file keeps its owner and mode,
// and a link to it stays a link.
func Rewrite(path string, data []byte) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	before, err := os.Stat(path)
	if err != nil {
		return err
	}
	return replace(path, data, before.Mode().Perm(), before)
}

// replace writes a file atomically. It gets the owner of before, unless that is nil.
func replace(path string, data []byte, perm fs.FileMode, before fs.FileInfo) (err error) {
	f, err := CreateBeside(path, perm)
	if err != nil {
		return fmt.Errorf("write %s: %w", filepath.Base(path), err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("write %s: %w", filepath.Base(path), err), os.Remove(f.Name()))
		}
	}()
	_, err = f.Write(data)
	if before != nil {
		err = errors.Join(err, copyOwner(f, before))
	}
	err = errors.Join(err, f.Chmod(perm), f.Sync())
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err = rename(f.Name(), path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// Create creates a file that must not exist yet. If perm denies other users access, Create enforces
// this on Windows too, where package os ignores permissions.
func Create(path string, perm fs.FileMode) (*os.File, error) { return create(path, os.O_EXCL, perm) }

// CreateBeside creates a temporary file in the directory of path. Close it before it is renamed:
// Windows cannot rename an open file.
func CreateBeside(path string, perm fs.FileMode) (*os.File, error) {
	return Create(filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+"-"+rand.Text()[:10]), perm)
}

// WriteSynced creates or truncates path, calls fill to write it, and syncs it.
// After a crash the file may be incomplete, so use it only for files that are not
// read before they are complete.
func WriteSynced(path string, perm fs.FileMode, fill func(io.Writer) error) error {
	f, err := create(path, os.O_TRUNC, perm)
	if err != nil {
		return err
	}
	if err = fill(f); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", filepath.Base(path), err)
	}
	return nil
}

// ReadFile reads a whole file. A file of more than limit bytes is an error.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(b)) > limit {
		err = fmt.Errorf("%s is larger than %d bytes", path, limit)
	}
	if err != nil {
		return nil, err
	}
	return b, nil
}

// Rename moves a file or a directory durably. Both paths must be on the same file
// system.
func Rename(from, to string) error {
	if err := rename(from, to); err != nil {
		return err
	}
	if err := SyncDir(filepath.Dir(to)); err != nil {
		return err
	}
	if filepath.Dir(from) == filepath.Dir(to) {
		return nil
	}
	return SyncDir(filepath.Dir(from))
}

// SyncFile syncs a file that is not open for writing.
func SyncFile(path string) error {
	flag := os.O_RDONLY
	if runtime.GOOS == "windows" { // Windows needs write access to sync a file
		flag = os.O_RDWR
	}
	f, err := os.OpenFile(path, flag, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

// SyncDir syncs the entries of a directory. It does nothing on Windows, which has no
// such call.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	return SyncFile(dir)
}
