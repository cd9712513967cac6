//go:build unix

package apt

import (
	"time"

	"golang.org/x/sys/unix"
)

// statusChanged returns the ctime of a file, or zero.
func statusChanged(path string) time.Time {
	var st unix.Stat_t
	if unix.Lstat(path, &st) != nil {
		return time.Time{}
	}
	return time.Unix(st.Ctim.Unix())
}
