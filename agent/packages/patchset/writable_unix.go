//go:build unix

package patchset

import (
	"golang.org/x/sys/unix"

	"redflag/api"
)

// Writable returns an error if this process may not write to a directory of the system, as in a
// service whose file system is read-only.
func Writable(dir string) error {
	if err := unix.Access(dir, unix.W_OK); err != nil {
		return api.Failf(api.ErrorRefused, "the service of the agent may not change the system: write to %s: %s; install the drop-in redflag-agent-system.conf", dir, err.Error())
	}
	return nil
}
