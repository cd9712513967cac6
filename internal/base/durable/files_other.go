//go:build !windows

package durable

import (
	"io/fs"
	"os"
	"syscall"
)

func create(path string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(path, os.O_RDWR|os.O_CREATE|flag, perm)
}

func open(path string) (*os.File, error) { return os.Open(path) }

func rename(from, to string) error { return os.Rename(from, to) }

func copyOwner(to *os.File, from fs.FileInfo) error {
	owner, ok := from.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	return to.Chown(int(owner.Uid), int(owner.Gid))
}

// MkdirAll is os.MkdirAll. On Windows it also gives the directory an access list for perm.
func MkdirAll(dir string, perm fs.FileMode) error { return os.MkdirAll(dir, perm) }
