package piecestore

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // BEP 3 asks for it; what may be installed is decided by another hash
	"hash"
	"io"
	"slices"

	"redflag/p2p/infodict"
)

// recoverPieces takes the correct pieces that the payload lacks from a file. That is the data file itself if an earlier
// process had written pieces but not synced them when it died. Such pieces are written again too, because after a failed
// fsync the kernel may treat pages as clean that are not on disk.
func (p *Payload) recoverPieces(from io.ReaderAt, hashes []byte) error {
	layout := infodict.Layout{Hashes: hashes}
	var piece []byte
	for i := range p.Pieces {
		section := p.section(from, i)
		if p.Has(i) || (from == p.data && !looksWritten(section)) {
			continue
		}
		piece = slices.Grow(piece[:0], int(section.Size()))[:section.Size()]
		if _, err := io.ReadFull(section, piece); err != nil || !layout.Matches(i, piece) {
			continue // an unreadable piece is downloaded, and the disk then replaces its sectors
		}
		if err := p.WritePiece(i, piece); err != nil {
			return err
		}
		if err := p.markVerified(i); err != nil {
			return err
		}
	}
	return p.sync()
}

func newHash() hash.Hash { return sha1.New() } //nolint:gosec // BEP 3 requires SHA-1

// section returns piece i of a file.
func (p *Payload) section(file io.ReaderAt, i int) *io.SectionReader {
	return io.NewSectionReader(file, int64(i)*p.PieceLength, p.PieceSize(i))
}

// looksWritten reports whether the first or the last block of a piece has a byte
// other than zero. If not, most likely nothing was written there.
func looksWritten(whole *io.SectionReader) bool {
	block := make([]byte, min(infodict.BlockSize, whole.Size()))
	for _, at := range []int64{0, whole.Size() - int64(len(block))} {
		if _, err := whole.ReadAt(block, at); err == nil && len(bytes.TrimLeft(block, "\x00")) > 0 {
			return true
		}
	}
	return false
}
