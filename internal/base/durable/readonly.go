package durable

import (
	"errors"
	"os"
	"path/filepath"
)

// IsReadOnly reports whether err was caused by a file system that is read-only.
func IsReadOnly(err error) bool { return errors.Is(err, ErrReadOnly) }

// ReadOnly reports whether a directory of UseFormat is on a read-only file system. It opens a file for
// writing, and writes nothing. The flags of the mount would not do: after an error, ext4 of newer kernels
// refuses writes without changing them.
func ReadOnly(dir string) bool {
	f, err := os.OpenFile(filepath.Join(dir, formatFile), os.O_WRONLY, 0)
	if err == nil {
		_ = f.Close()
	}
	return IsReadOnly(err)
}
