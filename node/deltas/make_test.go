package deltas

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"

	"redflag/internal/deltas/deltaproto"
	"redflag/p2p"
	"redflag/p2p/contentstore"
)

func TestDiskOfTheNodeIsNoMissingBase(t *testing.T) {
	for cause, want := range map[error]deltaproto.Outcome{
		io.ErrUnexpectedEOF:                             deltaproto.NoBase,
		contentstore.ErrNoRoom:                          deltaproto.Failed,
		p2p.ErrDisk:                                     deltaproto.Failed,
		errors.Join(p2p.ErrDisk, fs.ErrNotExist):        deltaproto.NoBase,
		&os.LinkError{Op: "rename", Err: syscall.EROFS}: deltaproto.Failed,
		&fs.PathError{Op: "write", Path: "unpacked", Err: syscall.ENOSPC}: deltaproto.Failed,
	} {
		err := baseError(fmt.Errorf("receive content: %w", cause))
		assert.Equal(t, want, notMade(hclog.NewNullLogger(), err).Outcome, cause)
	}
}
