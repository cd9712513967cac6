//go:build unix

package snapshots

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// keepOwner gives the files of a stopped node that match patterns to the owner of its identity or,
// without one, of its data directory. An administrator restores and recovers nodes as root, but the service
// of the packages has its own user. Even to open the state for reading creates files.
func keepOwner(dataDir string, patterns ...string) error {
	if os.Geteuid() != 0 {
		return nil // only root can give files away
	}
	root, err := os.OpenRoot(dataDir) // that user cannot make it follow a link to other files
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	info, err := root.Stat("identity")
	if errors.Is(err, fs.ErrNotExist) {
		info, err = root.Stat(".")
	}
	if err != nil {
		return err
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	var paths []string
	for _, pattern := range patterns {
		matches, err := fs.Glob(root.FS(), pattern)
		if err != nil {
			return err
		}
		paths = append(paths, matches...)
	}
	for _, path := range paths {
		err := fs.WalkDir(root.FS(), path, func(file string, _ fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			return root.Lchown(file, int(owner.Uid), int(owner.Gid))
		})
		if err != nil {
			return fmt.Errorf("keep the owner of %s: %w", path, err)
		}
	}
	return nil
}
