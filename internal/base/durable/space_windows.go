package durable

import "golang.org/x/sys/windows"

// ErrReadOnly is the error of a write to a read-only volume.
const ErrReadOnly = windows.ERROR_WRITE_PROTECT

// The errors of a full disk, and of a broken one.
var (
	diskFull   = []error{windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_QUOTA_EXCEEDED}
	diskBroken = []error{windows.ERROR_CRC, windows.ERROR_IO_DEVICE, windows.ERROR_DISK_CORRUPT}
)

// DiskSpace returns the space of dir's volume that is free for this process, and the size of
// the volume, in bytes.
func DiskSpace(dir string) (free, total int64, err error) {
	p, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return 0, 0, err
	}
	var avail, size, all uint64
	err = windows.GetDiskFreeSpaceEx(p, &avail, &size, &all)
	return int64(avail), int64(size), err
}
