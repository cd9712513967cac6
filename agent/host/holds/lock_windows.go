package holds

import (
	"errors"
	"math"
	"os"

	"golang.org/x/sys/windows"
)

// takeLock opens a file and locks it, unless another program has locked any part of it, or has opened it
// without sharing. In the latter case the file is nil.
func takeLock(path string) (f *os.File, held bool, err error) {
	f, err = os.Open(path)
	if errors.Is(err, windows.ERROR_SHARING_VIOLATION) {
		return nil, true, nil
	}
	if err != nil {
		return nil, false, err
	}
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	err = windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, math.MaxUint32, 0, &windows.Overlapped{})
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return f, true, nil
	}
	return f, false, err
}

// dropLock ends the lock at once, which closing alone does not.
func dropLock(f *os.File) {
	_ = windows.UnlockFileEx(windows.Handle(f.Fd()), 0, math.MaxUint32, 0, &windows.Overlapped{})
	_ = f.Close()
}
