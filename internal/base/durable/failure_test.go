package durable

import (
	"errors"
	"io/fs"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDiskFailed(t *testing.T) {
	const store = DiskError("store failed")
	for _, cause := range slices.Concat(diskFull, diskBroken, []error{ErrReadOnly, store}) {
		require.True(t, DiskFailed(&fs.PathError{Op: "write", Err: cause}), cause)
	}
	for _, err := range []error{nil, fs.ErrPermission, errors.Join(store, fs.ErrNotExist)} {
		require.False(t, DiskFailed(err), err)
	}
}
