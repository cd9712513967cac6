//go:build unix

package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// replaceProcess replaces this process by path, with the same arguments.
func replaceProcess(path string) error {
	if err := syscall.Exec(path, os.Args, os.Environ()); err != nil { //nolint:gosec // a binary that was verified when it was installed
		return fmt.Errorf("start %s: %w", path, err)
	}
	return nil
}

// closedToOthers reports whether only root and this user can change or replace a directory. Its path has no links.
func closedToOthers(dir string) bool {
	for path := dir; ; path = filepath.Dir(path) {
		info, err := os.Lstat(path)
		if err != nil {
			return false
		}
		stat, ok := info.Sys().(*syscall.Stat_t)
		owned := ok && (stat.Uid == 0 || int(stat.Uid) == os.Geteuid())
		shared := info.Mode()&0o022 != 0 && (path == dir || info.Mode()&os.ModeSticky == 0)
		if !owned || shared {
			return false
		}
		if path == filepath.Dir(path) {
			return true
		}
	}
}
