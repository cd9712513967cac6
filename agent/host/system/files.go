package system

import (
	"os"
	"time"
)

// Locked reports whether another process holds a lock on one of the files. It returns nil if
// none of the files exists.
func (s *System) Locked(paths ...string) *bool {
	var known *bool
	for _, path := range paths {
		held, ok := lockHeld(s.Path(path))
		if held {
			return new(true)
		}
		if ok {
			known = new(false)
		}
	}
	return known
}

// Changed returns the modification time of the first path that exists.
func (s *System) Changed(paths ...string) time.Time {
	for _, p := range paths {
		if info, err := os.Stat(s.Path(p)); err == nil {
			return info.ModTime().UTC()
		}
	}
	return time.Time{}
}
