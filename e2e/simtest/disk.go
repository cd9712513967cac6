package simtest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// copyTree copies a directory with its links, modes and the times of its files.
//
//nolint:gosec // the test owns both directories
func copyTree(from, to string) error {
	return filepath.Walk(from, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		target := to + strings.TrimPrefix(path, from)
		switch mode := info.Mode(); {
		case mode.IsDir():
			return os.Mkdir(target, mode.Perm())
		case mode&fs.ModeSymlink != 0:
			link, err := os.Readlink(path)
			return errors.Join(err, os.Symlink(link, target))
		default:
			b, err := os.ReadFile(path)
			return errors.Join(err, os.WriteFile(target, b, mode.Perm()), os.Chtimes(target, info.ModTime(), info.ModTime()))
		}
	})
}

// replaceTree moves a directory to the place of another.
func replaceTree(dir, by string) error {
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	return os.Rename(by, dir)
}
