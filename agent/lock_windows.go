package agent

import (
	"errors"
	"os"

	"golang.org/x/sys/windows"
)

// dataDirMode is private, because files inherit it. Other users still reach the installed
// artifacts: Windows does not check permissions on a file's parent directories.
const dataDirMode = 0o700

// lockFile takes the lock on f, or returns errLocked.
func lockFile(f *os.File) error {
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	err := windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, &windows.Overlapped{})
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return errLocked
	}
	return err
}

// unlockFile ends the lock at once. Windows may take its time with that of a closed file.
func unlockFile(f *os.File) {
	_ = windows.UnlockFileEx(windows.Handle(f.Fd()), 0, 1, 0, &windows.Overlapped{})
}
