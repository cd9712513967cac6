//go:build !windows

package versions

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// linkFiles are the files that name the current version, in the order of their removal.
var linkFiles = []string{linkNext, LinkCurrent}

// readLink returns a path that ends in the directory of the current version.
func (s *Store) readLink(name string) (string, error) { return os.Readlink(s.Path(name, LinkCurrent)) }

// link replaces the link to the current version atomically.
func (s *Store) link(name, folder string) error {
	next := s.Path(name, linkNext)
	if err := os.Remove(next); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Symlink(filepath.Join(dirVersions, folder), next); err != nil {
		return err
	}
	if err := s.mark("link made"); err != nil {
		return err
	}
	return os.Rename(next, s.Path(name, LinkCurrent))
}
