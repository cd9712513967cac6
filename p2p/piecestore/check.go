package piecestore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"redflag/p2p/infodict"
)

// Data can become corrupt on disk without any change of the file's times, so each block is checked before it is
// sent. A piece is hashed once: when it has arrived or was uploaded, or else when its first block is read. That also
// yields a checksum for each of its blocks, against which all later reads are checked.

// errDamaged means that data which was verified no longer has its hash.
var errDamaged = errors.New("the data has gone bad on disk")

// checks holds the checksums of the blocks of a payload: 4 bytes for each 16 KiB that were fetched, uploaded or sent.
type checks struct {
	mu     sync.Mutex
	hashes []byte                           // of all pieces; nil before the first read
	pieces map[int]func() ([]uint32, error) // each hashes its piece once
	// unverified has the checksums of the pieces that the BitTorrent library has read, and has not judged yet.
	unverified map[int][]uint32
}

// ReadChecked reads a block of a verified piece, like ReadBlock, and checks it against its checksum. If the data is
// corrupt, it marks the payload as failed, and Changed returns true from then on.
func (p *Payload) ReadChecked(b []byte, i, offset int) error {
	if err := p.Err(); err != nil {
		return err
	}
	sums, err := p.checksums(i)()
	if err == nil {
		err = p.ReadBlock(b, i, offset)
	}
	if err == nil && infodict.Checksum(b) != sums[offset/infodict.BlockSize] {
		err = errDamaged
	}
	if !errors.Is(err, errDamaged) {
		return err
	}
	// Record on disk that the piece can no longer be trusted. If that fails, the next read finds the damage again.
	// A stamp that no longer fits stays, because it tells an edit from a bad disk.
	if !p.IsComplete() {
		_ = p.markMissing(i)
	} else if !p.Changed() {
		_ = os.Remove(filepath.Join(p.dir, fileStamp))
	}
	err = diskError(fmt.Sprintf("read piece %d", i), err)
	p.Fail(err)
	return err
}

// checksums returns the function that returns the checksums of the blocks of piece i.
func (p *Payload) checksums(i int) func() ([]uint32, error) {
	c := &p.checks
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hashes == nil {
		l, err := infodict.Parse(p.Info())
		if err != nil {
			return func() ([]uint32, error) { return nil, err }
		}
		c.hashes = l.Hashes
	}
	if c.pieces[i] == nil {
		want := c.hashes[i*infodict.HashSize : (i+1)*infodict.HashSize]
		c.pieces[i] = sync.OnceValues(func() ([]uint32, error) { return p.hashBlocks(i, want) })
	}
	return c.pieces[i]
}

// hashBlocks returns the checksums of the blocks of piece i, if the piece has the hash want.
func (p *Payload) hashBlocks(i int, want []byte) ([]uint32, error) {
	sum := newHash()
	sums, err := p.copyPiece(sum, i)
	if err == nil && !bytes.Equal(sum.Sum(nil), want) {
		return nil, errDamaged
	}
	return sums, err
}

// chunks holds buffers for reading a piece.
var chunks = sync.Pool{New: func() any { return new([infodict.MinPieceLength]byte) }}

// copyPiece writes piece i to w, and returns the checksums of its blocks.
func (p *Payload) copyPiece(w io.Writer, i int) (sums []uint32, err error) {
	buf := chunks.Get().(*[infodict.MinPieceLength]byte) //nolint:forcetypeassert // the pool holds only this type
	defer chunks.Put(buf)
	size := int(p.PieceSize(i))
	for at := 0; at < size; at += len(buf) {
		chunk := buf[:min(len(buf), size-at)]
		if err := p.ReadBlock(chunk, i, at); err != nil {
			return nil, err
		}
		sums = infodict.AppendChecksums(sums, chunk)
		if _, err := w.Write(chunk); err != nil {
			return nil, err
		}
	}
	return sums, nil
}

// propose records the checksums of piece i as it was read for its hash check.
func (c *checks) propose(i int, sums []uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unverified[i] = sums
}

// decide keeps the proposed checksums of piece i if the piece has passed its hash check, and otherwise forgets them.
func (c *checks) decide(i int, passed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	sums, proposed := c.unverified[i]
	delete(c.unverified, i)
	if passed && proposed {
		c.pieces[i] = func() ([]uint32, error) { return sums, nil }
	}
}

// adoptChecksums keeps the checksums that were computed together with the hashes of the pieces. It ignores a list that does
// not have one for each block.
func (p *Payload) adoptChecksums(all []uint32) {
	if len(all) != infodict.CountPieces(p.Length, infodict.BlockSize) {
		return
	}
	c := &p.checks
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, sums := range slices.Collect(slices.Chunk(all, int(p.PieceLength/infodict.BlockSize))) {
		c.pieces[i] = func() ([]uint32, error) { return sums, nil }
	}
}
