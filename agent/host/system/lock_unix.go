//go:build unix

package system

import (
	"os"

	"golang.org/x/sys/unix"
)

// lockHeld reports whether another process holds a write lock on the file. ok is false where
// that cannot be found out. Every user can have a read lock on rpm's file, which must not stop scans and restarts.
func lockHeld(path string) (held, ok bool) {
	f, err := os.Open(path)
	if err != nil {
		return false, false
	}
	defer f.Close()
	l := unix.Flock_t{Type: unix.F_RDLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &l); err != nil {
		return false, false
	}
	return l.Type != unix.F_UNLCK, true
}
