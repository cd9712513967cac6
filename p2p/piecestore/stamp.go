package piecestore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/anacrolix/torrent/metainfo"

	"redflag/internal/base/durable"
	"redflag/p2p/infodict"
)

// fileStamp is the name of the stamp file. It records the size, times and inode that the data file had when all
// pieces were verified. At startup, a payload whose stamp is missing or differs in any byte is hashed again before
// it is shared. The stamp is only compared, never parsed.
const (
	fileStamp = "stamp"
	maxStamp  = 4 << 10
)

// stampText returns the stamp for the current state of the data file: a text with its size, times and inode.
func (p *Payload) stampText() ([]byte, error) {
	path := dataPath(p.dir)
	st, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	identity := fileIdentity(st)
	if filepath.Base(path) == fileLink {
		identity = "linked" // new permissions and links change an installed file's times, but not its content
	}
	return fmt.Appendf(nil, "redflag payload 1\ninfo hash %s\nverified pieces %d of %d bytes\nsize %d\nmodified %d ns\n%s\n",
		filepath.Base(p.dir), p.Pieces, p.PieceLength, st.Size(), st.ModTime().UnixNano(), identity), nil
}

// writeStamp records the current size, times and inode of the data file, so that the next start need not hash it
// again. The data must be synced. A crash meanwhile leaves no stamp, or an old one that does not match.
func (p *Payload) writeStamp() error {
	text, err := p.stampText()
	if err == nil {
		err = durable.WriteFile(filepath.Join(p.dir, fileStamp), text, 0o600)
	}
	p.stampedAs = text
	return diskError("stamp payload", err)
}

// hasValidStamp reports whether the data file still has the size, times and inode that its stamp file records.
func (p *Payload) hasValidStamp() bool {
	text, err := p.stampText()
	if err != nil {
		return false
	}
	b, err := durable.ReadFile(filepath.Join(p.dir, fileStamp), maxStamp)
	p.stampedAs = b
	return err == nil && bytes.Equal(b, text)
}

// Changed reports whether the data of a complete payload has changed since its pieces were
// verified, or can no longer be read.
func (p *Payload) Changed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isSynced() {
		return false
	}
	text, err := p.stampText()
	return p.err != nil || err != nil || !bytes.Equal(p.stampedAs, text)
}

// Stamp is a fingerprint of the metadata of a payload's data file. It is kept in memory to detect changes while the
// payload is closed.
type Stamp struct {
	pieces      int
	pieceLength int64
	sum         [sha256.Size]byte // of the text
}

// Stamp returns the stamp of a complete payload.
func (p *Payload) Stamp() Stamp {
	p.mu.Lock()
	defer p.mu.Unlock()
	return Stamp{pieces: p.Pieces, pieceLength: p.PieceLength, sum: sha256.Sum256(p.stampedAs)}
}

// Changed reports whether the data file of a closed payload has changed since the stamp was taken.
func (s *Store) Changed(h metainfo.Hash, since Stamp) bool {
	p := Payload{dir: s.dir(h), Pieces: since.pieces, PieceLength: since.pieceLength}
	text, err := p.stampText()
	return err != nil || sha256.Sum256(text) != since.sum
}

// Recheck hashes a payload that was complete, but may have changed. It writes a new stamp if all
// pieces are correct, and otherwise marks the bad pieces as missing. The payload must not be in use. read is the
// number of bytes that were hashed. The error is ErrEdited or ErrNotComplete if pieces are bad.
func (s *Store) Recheck(ctx context.Context, h metainfo.Hash) (read int64, err error) {
	info, err := readInfo(s.dir(h), h)
	if err != nil {
		return 0, err
	}
	p := newPayload(s.dir(h), info.Length, info.PieceLength)
	failure := ErrNotComplete
	if isLinked(p.dir) && !p.hasValidStamp() && len(p.stampedAs) > 0 {
		failure = ErrEdited
	}
	p.data, err = os.Open(dataPath(p.dir))
	if err != nil {
		return 0, diskError("open payload", err)
	}
	defer p.close()
	before, err := p.stampText()
	if err != nil {
		return 0, diskError("check payload", err)
	}
	for i := range p.Pieces {
		if ctx.Err() != nil {
			return read, context.Cause(ctx)
		}
		read += p.PieceSize(i)
		good, err := p.hasCorrectHash(i, info.Hashes)
		if err != nil {
			return read, err
		}
		if good {
			p.synced[i/8] |= bitMask(i)
			p.missing--
		}
	}
	if err := durable.SyncFile(p.data.Name()); err != nil {
		return read, diskError("sync payload", err)
	}
	if err := p.writeBits(); err != nil {
		return read, err
	}
	if st, err := p.data.Stat(); p.missing > 0 || err != nil || st.Size() != p.Length {
		if !errors.Is(failure, ErrEdited) {
			_ = os.Remove(filepath.Join(p.dir, fileStamp)) // if it stays, the next start only verifies the payload again
		}
		return read, fmt.Errorf("%d of %d pieces are bad: %w", p.missing, p.Pieces, failure)
	}
	if after, err := p.stampText(); err != nil || !bytes.Equal(before, after) {
		return read, errors.Join(errNoStamp, err)
	}
	return read, p.writeStamp()
}

// hasCorrectHash reports whether the data of piece i has the expected hash. A piece with an unreadable sector counts as
// corrupt and not as an error, because a disk replaces such a sector when the piece is written again.
func (p *Payload) hasCorrectHash(i int, hashes []byte) (bool, error) {
	sum := newHash()
	if _, err := io.Copy(sum, p.section(p.data, i)); errors.Is(err, syscall.EIO) {
		return false, nil
	} else if err != nil {
		return false, diskError("read payload", err)
	}
	return bytes.Equal(sum.Sum(nil), hashes[i*infodict.HashSize:(i+1)*infodict.HashSize]), nil
}
