package piecestore

import (
	"errors"
	"io"
	"os"

	"github.com/anacrolix/torrent/metainfo"
	"github.com/anacrolix/torrent/storage"
)

// piece implements the BitTorrent library's access to one piece of a payload.
type piece struct {
	p  *Payload
	at metainfo.Piece
}

var _ storage.PieceImpl = (*piece)(nil)

// WriteTo implements io.WriterTo. The BitTorrent library uses it to hash the piece. A read error fails the whole
// payload, because the library would otherwise treat the piece as corrupt and download it again endlessly.
func (c *piece) WriteTo(w io.Writer) (int64, error) {
	sums, err := c.p.copyPiece(w, c.at.Index())
	if err != nil {
		return 0, err
	}
	c.p.checks.propose(c.at.Index(), sums)
	return c.at.Length(), nil
}

// ReadAt implements io.ReaderAt. A read error fails the whole payload.
func (c *piece) ReadAt(b []byte, off int64) (int, error) {
	n, err := c.p.readAt(b, c.at.Offset()+off)
	if err != nil && !errors.Is(err, io.EOF) {
		c.failOnDiskError("read payload", err)
	}
	return n, err
}

// WriteAt implements io.WriterAt. Nothing is synced before the piece is verified.
func (c *piece) WriteAt(b []byte, off int64) (int, error) {
	n, err := c.p.writeAt(b, c.at.Offset()+off)
	if err != nil {
		c.failOnDiskError("write payload", err)
		return n, err
	}
	c.p.Watcher.PieceStarted(c.at.Index())
	return n, nil
}

// MarkComplete implements storage.PieceImpl.
func (c *piece) MarkComplete() error {
	c.p.checks.decide(c.at.Index(), true)
	c.p.Watcher.PieceVerified(c.at.Index())
	err := c.p.markVerified(c.at.Index())
	if err != nil {
		c.failOnDiskError("mark piece", err)
	}
	return err
}

// MarkNotComplete implements storage.PieceImpl.
func (c *piece) MarkNotComplete() error {
	c.p.checks.decide(c.at.Index(), false)
	err := c.p.markMissing(c.at.Index())
	c.p.Watcher.PieceCorrupt(c.at.Index())
	if err != nil {
		c.failOnDiskError("unmark piece", err)
	}
	return err
}

// Completion implements storage.PieceImpl. It always gives a definite answer, so that the BitTorrent library does
// not hash existing data at startup.
func (c *piece) Completion() storage.Completion {
	return storage.Completion{Ok: true, Complete: c.p.Has(c.at.Index())}
}

// failOnDiskError marks the payload as failed after a disk error. It ignores os.ErrClosed, because connections may
// still deliver blocks of a torrent that was just removed.
func (c *piece) failOnDiskError(op string, err error) {
	if !errors.Is(err, os.ErrClosed) {
		c.p.Fail(diskError(op, err))
	}
}
