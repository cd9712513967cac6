//go:build !windows

package durable

import "golang.org/x/sys/unix"

// ErrReadOnly is the error of a write to a read-only file system.
const ErrReadOnly = unix.EROFS

// The errors of a full disk, and of a broken one.
var (
	diskFull   = []error{unix.ENOSPC, unix.EDQUOT}
	diskBroken = []error{unix.EIO}
)

// DiskSpace returns the space of dir's file system that is free for unprivileged processes,
// and the size of the file system, in bytes.
func DiskSpace(dir string) (free, total int64, err error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0, err
	}
	return int64(st.Bavail) * int64(st.Bsize), int64(st.Blocks) * int64(st.Bsize), nil //nolint:unconvert // the field is smaller elsewhere
}
