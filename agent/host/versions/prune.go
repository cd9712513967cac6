package versions

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Prune removes the remains of installs and crashes. It keeps the current version, and
// the previous ones that Keep and Budget allow, and the edited files of the others.
func (s *Store) Prune(name string) error {
	cur, err := s.Current(name)
	if err != nil {
		return err
	}
	if err := s.Discard(name); err != nil {
		return err
	}
	keep, err := s.kept(name, cur)
	if err != nil {
		return err
	}
	dirs, err := os.ReadDir(s.Path(name, dirVersions))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list versions: %w", err)
	}
	for _, d := range dirs {
		if keep[d.Name()] {
			continue
		}
		if err := s.removeVersion(name, d.Name()); err != nil {
			return fmt.Errorf("remove old version: %w", err)
		}
		if err := s.mark("old version removed"); err != nil {
			return err
		}
	}
	return nil
}

// kept returns the directories of the current version and of the previous ones to keep.
func (s *Store) kept(name string, cur *Record) (map[string]bool, error) {
	keep := map[string]bool{}
	if cur == nil {
		return keep, nil
	}
	keep[cur.FolderName()] = true
	keep[cur.otherFolder()] = true // the other directory may hold local changes that somebody still needs
	left := s.Budget
	for folder, n := cur.Previous, 0; folder != "" && n < max(s.Keep, 1) && !keep[folder]; n++ {
		r, err := s.Record(name, folder)
		if errors.Is(err, fs.ErrNotExist) {
			break
		}
		if err != nil {
			return nil, err
		}
		size, err := sizeOf(s.Path(name, dirVersions, folder))
		if err != nil {
			return nil, err
		}
		if left -= size; n > 0 && s.Budget > 0 && left < 0 {
			break
		}
		keep[folder] = true
		folder = r.Previous
	}
	return keep, nil
}

// sizeOf returns the size of all files in dir.
func sizeOf(dir string) (total int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		info, err := d.Info()
		if err == nil {
			total += info.Size()
		}
		return err
	})
	return total, err
}

// Discard removes a staged version that will not be installed.
func (s *Store) Discard(name string) error {
	if err := os.RemoveAll(s.Path(name, dirStaging)); err != nil {
		return fmt.Errorf("clear staging: %w", err)
	}
	return nil
}
