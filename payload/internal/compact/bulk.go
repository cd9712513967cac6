package compact

import (
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

const (
	// minBulk is the length from which an insert may go through zstd.
	minBulk = 256
	// maxWindow is the largest window of the zstd stream, in bytes.
	maxWindow = 8 << 20
	// literalBudget is the number of inserted bytes in a section that the encoder
	// spends the time of the literalCoder on. The longest inserts go through zstd.
	literalBudget = 8 << 20
	// hugeBulk is the number of inserted bytes from which zstd's best level is too slow.
	hugeBulk = 64 << 20
)

// bulkCoder passes inserts through one zstd stream, which is flushed after each piece
// and never ended.
type bulkCoder struct {
	*rangeCoder
	window int
	reader *zstd.Decoder

	writer *zstd.Encoder
	level  zstd.EncoderLevel
	long   uint32 // the length from which every insert is bulk
}

// plan lets the encoder decide how to treat the inserts of a section.
func (b *bulkCoder) plan(steps []step) {
	b.long = maxHistory
	for b.long > minBulk && insertedBelow(steps, b.long) > literalBudget {
		b.long /= 2
	}
	b.level = zstd.SpeedBestCompression
	total := insertedBelow(steps, maxLength+1)
	if total < maxHistory || total > hugeBulk { // if little is new, only random data is bulk
		b.level = zstd.SpeedBetterCompression
	}
}

// insertedBelow returns the sum of the inserts that are shorter than limit.
func insertedBelow(steps []step, limit uint32) (sum int64) {
	for _, s := range steps {
		if s.insert < limit {
			sum += int64(s.insert)
		}
	}
	return sum
}

// suits is the encoder's decision whether a piece of an insert is bulk.
func (b *bulkCoder) suits(content []byte, s step) bool {
	return s.insert >= b.long || looksRandom(content)
}

// looksRandom reports whether two of the bytes are hardly more often equal than in
// random data, where one pair of 256 is.
func looksRandom(content []byte) bool {
	var counts [256]int64
	var equalPairs int64
	for _, b := range content {
		equalPairs += counts[b]
		counts[b]++
	}
	n := int64(len(content))
	return equalPairs*220 < n*(n-1)/2
}

func (b *bulkCoder) codePiece(content []byte) error {
	b.stop()
	defer b.start()
	if b.encoding() {
		return b.write(content)
	}
	if err := b.read(content); err != nil {
		return fmt.Errorf("%w: %w", ErrFormat, err)
	}
	return nil
}

func (b *bulkCoder) write(content []byte) (err error) {
	if b.writer == nil {
		b.writer, err = zstd.NewWriter(b.out, zstd.WithEncoderLevel(b.level), zstd.WithWindowSize(b.window),
			zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false))
		if err != nil {
			return err
		}
	}
	if _, err := b.writer.Write(content); err != nil {
		return err
	}
	return b.writer.Flush()
}

func (b *bulkCoder) read(content []byte) (err error) {
	if b.reader == nil {
		// Without concurrency, the decoder does not read ahead and needs no Close.
		b.reader, err = zstd.NewReader(b.in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
			zstd.WithDecoderMaxWindow(uint64(b.window)))
		if err != nil {
			return err
		}
	}
	_, err = io.ReadFull(b.reader, content)
	return err
}
