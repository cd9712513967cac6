package execute

import (
	"errors"
	"io/fs"

	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/p2p"
)

// maxMessage bounds the message of a failure in bytes, because it is replicated.
const maxMessage = 1024

// diskHint says how to fix a disk error of a command. It is empty for other errors.
func diskHint(commandID string, err error) string {
	retry := ", then: redflag commands retry " + commandID
	switch {
	case durable.IsFull(err):
		return "; free disk on the machine" + retry + " (the download is kept)"
	case durable.IsReadOnly(err):
		return "; the disk is mounted read-only: mount it writable" + retry + " (the download is kept)"
	case errors.Is(err, p2p.ErrDisk) && errors.Is(err, fs.ErrNotExist):
		return "; files are missing from the agent's data directory: check its disk" + retry
	case errors.Is(err, p2p.ErrDisk):
		return "; check the disk" + retry + " (the download is kept)"
	default:
		return ""
	}
}

// failureOf converts the error of a command into the class and message that its report carries.
func failureOf(commandID string, err error) *api.Failure {
	hint := diskHint(commandID, err)
	return &api.Failure{Class: install.ClassOf(err), Message: install.Clip(err.Error(), maxMessage-len(hint)) + hint}
}
