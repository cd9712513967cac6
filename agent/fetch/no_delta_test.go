package fetch

import (
	"fmt"
	"io/fs"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"

	"redflag/api"
)

func TestFailingDiskIsNoChangedBase(t *testing.T) {
	for cause, want := range map[syscall.Errno]api.NoDelta{
		syscall.ENOENT: {NoBase: 1},
		syscall.ENOSPC: {Unable: 1},
		syscall.EIO:    {Unable: 1},
	} {
		err := fmt.Errorf("%w: %w", ErrBaseChanged, &fs.PathError{Op: "copy", Path: "app-1", Err: cause})
		assert.Equal(t, want, NoDelta(err), cause)
	}
}
