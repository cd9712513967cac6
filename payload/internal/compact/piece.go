package compact

import (
	"fmt"
	"io"
)

const (
	// maxPiece is the largest number of bytes that are coded at a time.
	maxPiece = 256 << 10
	// margin is the number of bytes around a piece that serve as context.
	margin = 64
)

// piece is the part of a step that is being coded. It lies between the indexes margin
// and end of both buffers.
//
// Contexts may use all of old, but of fresh only the bytes before the current one:
// the decoder does not know the others yet.
type piece struct {
	old, fresh []byte
	end        int
	start      placement // of the index margin
	arm64      bool
}

func (p *piece) placement(i int) placement {
	at := p.start
	at.old += uint32(i - margin)
	at.fresh += uint32(i - margin)
	return at
}

// isInstruction reports whether an arm64 instruction can start at an index.
func (p *piece) isInstruction(i int) bool {
	return p.arm64 && (p.start.old-p.start.oldOrigin+uint32(i-margin))%4 == 0
}

// content returns the bytes of the new version.
func (p *piece) content() []byte { return p.fresh[margin:p.end] }

// next begins a piece. The end of the previous one becomes its margin.
func (p *piece) next(length int64) {
	copy(p.fresh, p.fresh[p.end-margin:p.end])
	p.end = margin + int(length)
}

// readOld reads the piece and its margins from a position of the old version. Bytes
// outside of the version are zeros.
func (p *piece) readOld(old *io.SectionReader, from int64) error {
	buffer := p.old[:p.end+margin]
	clear(buffer)
	first := max(from-margin, 0)
	if first >= old.Size() {
		return nil
	}
	buffer = buffer[first-(from-margin):]
	buffer = buffer[:min(int64(len(buffer)), old.Size()-first)]
	if n, err := old.ReadAt(buffer, first); n < len(buffer) {
		return fmt.Errorf("read old version: %w", err)
	}
	return nil
}
