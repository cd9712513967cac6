package piecestore

import (
	"errors"
	"io"
	"os"

	"github.com/anacrolix/torrent/metainfo"
	"github.com/anacrolix/torrent/storage"
)

// piece implements the library's access to one piece of a payload.
type piece struct {
	p  *Payload
	at metainfo.Piece
}

var _ storage.PieceImpl = (*piece)(nil)

// ReadAt implements io.ReaderAt, for hashing. An error ends the fetch: the library
// would take the piece for corrupt and fetch it again, for ever.
func (c *piece) ReadAt(b []byte, off int64) (int, error) {
	n, err := c.p.data.ReadAt(b, c.at.Offset()+off)
	if err != nil && !errors.Is(err, io.EOF) {
		c.failed("read payload", err)
	}
	return n, err
}

// WriteAt implements io.WriterAt. Nothing is synced before the piece is verified.
func (c *piece) WriteAt(b []byte, off int64) (int, error) {
	n, err := c.p.data.WriteAt(b, c.at.Offset()+off)
	if err != nil {
		c.failed("write payload", err)
		return n, err
	}
	c.p.Watcher.PieceStarted(c.at.Index())
	return n, nil
}

// MarkComplete implements storage.PieceImpl.
func (c *piece) MarkComplete() error {
	c.p.Watcher.PieceVerified(c.at.Index())
	err := c.p.markVerified(c.at.Index())
	if err != nil {
		c.failed("mark piece", err)
	}
	return err
}

// MarkNotComplete implements storage.PieceImpl.
func (c *piece) MarkNotComplete() error {
	err := c.p.markMissing(c.at.Index())
	c.p.Watcher.PieceCorrupt(c.at.Index())
	if err != nil {
		c.failed("unmark piece", err)
	}
	return err
}

// Completion implements storage.PieceImpl. It is always known, so that the
// library does not hash existing data at a start.
func (c *piece) Completion() storage.Completion {
	return storage.Completion{Ok: true, Complete: c.p.Has(c.at.Index())}
}

// failed records a failure of the disk. A closed file is not one: connections may
// still deliver blocks of a torrent that was just dropped.
func (c *piece) failed(op string, err error) {
	if !errors.Is(err, os.ErrClosed) {
		c.p.Fail(diskError(op, err))
	}
}
