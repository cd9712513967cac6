//go:build unix

package patchset

import (
	"golang.org/x/sys/unix"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// Writable returns an error if this process may not write to a directory of the system, as in a
// service whose file system is read-only.
func Writable(dir string) error {
	if err := unix.Access(dir, unix.W_OK); err != nil {
		return api.Failf(api.ErrorRefused, "%s: write to %s: %s; %s", waits.MayNotChange, dir, err.Error(), waits.AllowPatching)
	}
	return nil
}
