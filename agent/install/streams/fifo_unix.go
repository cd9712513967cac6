//go:build unix

package streams

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

func mkfifo(path string) error { return unix.Mkfifo(path, 0o600) }

// openFIFO opens a named pipe for writing, without blocking. It fails with ENXIO if no process is reading the pipe.
func openFIFO(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK, 0)
}

var errNoReader error = syscall.ENXIO
