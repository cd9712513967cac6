package install

import (
	"errors"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/p2p"
	"redflag/payload/archive"
	"redflag/payload/delta"
	"redflag/payload/pack"
	"redflag/trust"
)

// ClassOf returns the failure class that is reported for an error. Disk errors take precedence over all other
// classes. An error of no known kind gets api.ErrorInstall.
func ClassOf(err error) api.ErrorClass {
	if durable.DiskFailed(err) || errors.Is(err, p2p.ErrDisk) { // p2p.ErrDisk also covers files that have vanished from the piece store
		return api.ErrorDisk
	}
	if class := api.ClassOf(err); class != "" {
		return class
	}
	if errors.Is(err, trust.ErrUnavailable) {
		return api.ErrorNetwork
	}
	for _, refusal := range []error{
		trust.ErrSignature, trust.ErrRollback, trust.ErrExpired, trust.ErrUnknownTarget,
		trust.ErrLength, trust.ErrHash, trust.ErrMalformed, trust.ErrWrongMachine, p2p.ErrInfoMismatch, archive.ErrUnsafe, archive.ErrTooLarge, archive.ErrFormat,
		pack.ErrFormat, pack.ErrLength, delta.ErrFormat, delta.ErrVersions,
	} {
		if errors.Is(err, refusal) {
			return api.ErrorVerify
		}
	}
	return api.ErrorInstall
}

// IsUnwritable reports whether err was caused by a full or read-only disk. In both cases the agent keeps polling,
// and continues once the disk is writable again.
func IsUnwritable(err error) bool { return durable.IsFull(err) || durable.IsReadOnly(err) }
