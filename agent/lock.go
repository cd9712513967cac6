package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"github.com/gofrs/flock"

	"redflag/api"
	"redflag/internal/base/durable"
)

// dataDirMode lets services of other users reach the installed artifacts. On Windows the mode is private, because files inherit
// it. Other users still reach the artifacts there: Windows does not check permissions on a file's parent directories.
func dataDirMode() os.FileMode {
	if runtime.GOOS == "windows" {
		return 0o700
	}
	return 0o755
}

// lockDir locks the data directory for this process. Calling unlock or ending the process releases the lock. It works on a
// read-only disk if the lock's file exists.
//
// The machine's first binary takes the same lock, so neither the file nor the kind of lock may change: flock(2), and on Windows
// LockFileEx on the first byte.
func lockDir(dir string) (unlock func(), err error) {
	if err := durable.MkdirAll(dir, dataDirMode()); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	lock := flock.New(filepath.Join(dir, "lock"))
	locked, err := lock.TryLock()
	if err != nil {
		return nil, fmt.Errorf("lock data directory: %w", err)
	}
	if !locked {
		return nil, api.Errorf(api.CodeConflict, "another agent runs on %s", dir).
			WithHint("stop it, or start this one with another --data-dir")
	}
	return func() { _ = lock.Unlock() }, nil // at the latest, the lock ends with the process
}
