//go:build !windows

package holds

import (
	"errors"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// takeLock opens a file and locks it, unless another program has: by flock, or by fcntl as Java and lockf do.
// Closing the file ends the lock.
func takeLock(path string) (f *os.File, held bool, err error) {
	if f, err = os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0); err != nil {
		return nil, false, err
	}
	// Whoever may read the file can lock it, and so keep the fix of their own break-in away.
	if info, err := f.Stat(); err == nil && info.Mode().Perm()&forOthers != 0 {
		_ = f.Chmod(info.Mode().Perm() &^ forOthers) // only root and the owner can
	}
	record := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &record); err == nil && record.Type != unix.F_UNLCK {
		return f, true, nil
	}
	if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil && runtime.GOOS == "linux" { // elsewhere both are one lock
		err = unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_RDLCK})
	}
	if errors.Is(err, unix.EWOULDBLOCK) || errors.Is(err, unix.EACCES) {
		return f, true, nil
	}
	return f, false, err
}

// dropLock ends the lock at once: a child process has the file too, until it has started its program.
func dropLock(f *os.File) {
	_ = unix.Flock(int(f.Fd()), unix.LOCK_UN)
	_ = f.Close()
}

const forOthers = 0o007
