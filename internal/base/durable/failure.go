package durable

import (
	"errors"
	"io/fs"
	"slices"
)

// DiskError is the type of other packages' errors that count as a failure of the disk, such as a
// store's exhausted quota.
type DiskError string

// Error implements error.
func (e DiskError) Error() string { return string(e) }

// IsFull reports whether err was caused by a full disk.
func IsFull(err error) bool { return isAny(err, diskFull) }

// DiskFailed reports whether err was caused by a full, read-only or broken disk. A missing file is no
// such cause, even if a store reports it with a DiskError.
func DiskFailed(err error) bool {
	_, reported := errors.AsType[DiskError](err)
	return IsFull(err) || IsReadOnly(err) || isAny(err, diskBroken) || reported && !errors.Is(err, fs.ErrNotExist)
}

func isAny(err error, causes []error) bool {
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}
