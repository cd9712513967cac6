package piecestore

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"

	"redflag/p2p/infodict"
)

// Data can become corrupt on disk without any change of the file's times, so each block is checked before it is
// sent. A piece is hashed once, when its first block is read. That also yields a checksum for each of its blocks,
// against which all later reads are checked.

// errDamaged means that data which was verified no longer has its hash.
var errDamaged = errors.New("the data has gone bad on disk")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checks holds the checksums of the blocks of a payload: 4 bytes for each 16 KiB that were sent.
type checks struct {
	mu     sync.Mutex
	hashes []byte                           // of all pieces; nil before the first read
	pieces map[int]func() ([]uint32, error) // each hashes its piece once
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
	if err == nil && crc32.Checksum(b, castagnoli) != sums[offset/infodict.BlockSize] {
		err = errDamaged
	}
	if !errors.Is(err, errDamaged) {
		return err
	}
	// Record on disk that the piece can no longer be trusted. If that fails, the next read finds the damage again.
	if p.IsComplete() {
		_ = os.Remove(filepath.Join(p.dir, fileStamp))
	} else {
		_ = p.markMissing(i)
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
		c.pieces = map[int]func() ([]uint32, error){}
	}
	if c.pieces[i] == nil {
		want := c.hashes[i*infodict.HashSize : (i+1)*infodict.HashSize]
		c.pieces[i] = sync.OnceValues(func() ([]uint32, error) { return p.hashBlocks(i, want) })
	}
	return c.pieces[i]
}

// hashBlocks returns the checksums of the blocks of piece i, if the piece has the hash want.
func (p *Payload) hashBlocks(i int, want []byte) (sums []uint32, err error) {
	sum := newHash()
	size := int(p.PieceSize(i))
	block := make([]byte, infodict.BlockSize)
	for at := 0; at < size; at += len(block) {
		block = block[:min(len(block), size-at)]
		if err := p.ReadBlock(block, i, at); err != nil {
			return nil, err
		}
		sum.Write(block)
		sums = append(sums, crc32.Checksum(block, castagnoli))
	}
	if !bytes.Equal(sum.Sum(nil), want) {
		return nil, errDamaged
	}
	return sums, nil
}
