package install

import (
	"errors"

	"redflag/api"
	"redflag/internal/durable"
	"redflag/p2p"
	"redflag/payload/archive"
	"redflag/payload/delta"
	"redflag/payload/pack"
	"redflag/trust"
)

// ClassOf returns the class of an error. A full disk comes first, whichever step hit it.
// An error without another explanation belongs to the install.
func ClassOf(err error) api.ErrorClass {
	if durable.DiskFailed(err) || errors.Is(err, p2p.ErrDisk) { // also for files that the piece store has lost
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

// IsUnwritable reports whether err was caused by a full or read-only disk. The agent keeps polling
// through both, and continues when the disk takes writes again.
func IsUnwritable(err error) bool { return durable.IsFull(err) || durable.IsReadOnly(err) }
