//go:build !windows

package holds

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// openLock opens a file, and reports whether another program has a lock on it: by flock, or by fcntl as
// Java and lockf take it.
func openLock(path string) (f *os.File, held bool, err error) {
	if f, err = os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0); err != nil {
		return nil, false, err
	}
	record := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &record); err == nil && record.Type != unix.F_UNLCK {
		return f, true, nil
	}
	probing.Lock()
	defer probing.Unlock()
	if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		return f, true, nil
	}
	return f, false, errors.Join(err, unix.Flock(int(f.Fd()), unix.LOCK_UN))
}
