package agent

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"redflag/agent/host/holds"
	"redflag/agent/host/versions"
)

// RemoveData empties a data directory, except for what belongs to the operator: the software that was rolled out,
// which may run from there, and the hooks. It returns the paths of these, and removes the directory if there
// are none. The agent must not be running.
func RemoveData(dataDir string) (kept []string, err error) {
	unlock, err := lockDir(dataDir)
	if err != nil {
		return nil, err
	}
	defer unlock()
	artifacts := filepath.Join(dataDir, dirArtifacts)
	kept, err = removeAllBut(artifacts, (&versions.Store{Dir: artifacts}).IsOperators)
	if err != nil {
		return nil, err
	}
	hooks := holds.HooksDir(dataDir)
	if programs, _ := os.ReadDir(hooks); len(programs) > 0 { // an unreadable directory cannot be removed either
		kept = append(kept, hooks)
	}
	_, err = removeAllBut(dataDir, func(name string) bool {
		return name == dirArtifacts || slices.Contains(kept, filepath.Join(dataDir, name))
	})
	return kept, err
}

// removeAllBut removes the entries of a directory that are not to stay, and then the directory if it is empty.
// It returns the paths of those that stay.
func removeAllBut(dir string, stays func(name string) bool) (kept []string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if stays(entry.Name()) {
			kept = append(kept, path)
		} else if err := os.RemoveAll(path); err != nil {
			return nil, err
		}
	}
	if len(kept) == 0 {
		_ = syscall.Rmdir(dir) // a mount point stays, and so does a link to another disk
	}
	return kept, nil
}
