package piecestore

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // BEP 3 asks for it; what may be installed is decided by another hash
	"hash"
	"io"

	"redflag/p2p/infodict"
)

// recoverPieces finds pieces that an earlier process had written but not synced
// when it died. It does not hash pieces that begin and end with a block of zeros,
// because most likely nothing was written there.
func (p *Payload) recoverPieces(hashes []byte) error {
	for i := range p.Pieces {
		if p.Has(i) || !p.looksWritten(i) {
			continue
		}
		good, err := p.hasCorrectHash(i, hashes)
		if err != nil {
			return err
		}
		if !good {
			continue
		}
		// Write the piece again, because after a failed fsync the kernel may treat pages as clean that are not on
		// disk.
		if _, err := io.Copy(io.NewOffsetWriter(p.data, int64(i)*p.PieceLength), p.section(i)); err != nil {
			return diskError("write piece", err)
		}
		if err := p.markVerified(i); err != nil {
			return err
		}
	}
	return p.sync()
}

func newHash() hash.Hash { return sha1.New() } //nolint:gosec // BEP 3 requires SHA-1

func (p *Payload) section(i int) *io.SectionReader {
	return io.NewSectionReader(p.data, int64(i)*p.PieceLength, p.PieceSize(i))
}

// looksWritten reports whether the first or the last block of a piece has a byte
// other than zero.
func (p *Payload) looksWritten(i int) bool {
	whole := p.section(i)
	block := make([]byte, min(infodict.BlockSize, whole.Size()))
	for _, at := range []int64{0, whole.Size() - int64(len(block))} {
		if _, err := whole.ReadAt(block, at); err == nil && len(bytes.TrimLeft(block, "\x00")) > 0 {
			return true
		}
	}
	return false
}
