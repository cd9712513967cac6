package delta

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"redflag/payload/internal/compact"
)

const (
	magic        = "RFD1"
	compactMagic = "RFD2"
	// maxSection is the largest output of a section, in bytes, and maxSteps the
	// largest number of its steps. They limit the memory that Apply uses.
	maxSection = 4 << 20
	maxSteps   = 1 << 16
	// window is the window size of the zstd stream, in bytes.
	window = 8 << 20
)

// The errors for patches that are refused.
var (
	// ErrFormat means that the data is not a patch or is damaged.
	ErrFormat = compact.ErrFormat
	// ErrVersions means that a patch belongs to other versions.
	ErrVersions = errors.New("the patch is between other versions")
)

// Apply applies patch to old and writes the new version to dst. oldLength and
// newLength are the signed lengths; Apply reads and writes no more than that. The
// content of dst must not be used unless Apply returns nil and the caller has
// verified its hash.
func Apply(dst io.Writer, old io.ReaderAt, oldLength, newLength int64, patch io.Reader) error {
	raw := bufio.NewReaderSize(patch, 64<<10)
	format, err := header(raw, oldLength, newLength)
	if err != nil {
		return fmt.Errorf("apply patch: %w", err)
	}
	switch format {
	case magic:
		err = applySections(dst, old, oldLength, newLength, raw)
	case compactMagic:
		err = compact.Decode(dst, io.NewSectionReader(old, 0, oldLength), newLength, raw)
	}
	if err != nil {
		return fmt.Errorf("apply patch: %w", err)
	}
	return nil
}

// applySections applies what follows the header in the first format.
func applySections(dst io.Writer, old io.ReaderAt, oldLength, newLength int64, raw io.Reader) error {
	z, err := zstd.NewReader(raw, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(window))
	if err != nil {
		return damaged(err)
	}
	defer z.Close()
	a := &applier{src: bufio.NewReaderSize(z, 64<<10), old: old, oldLength: oldLength, left: newLength}
	for a.left > 0 {
		if err := a.section(dst); err != nil {
			return err
		}
	}
	if _, err := a.src.ReadByte(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: there is data after the end", ErrFormat)
	}
	return nil
}

// header checks the header of a patch, and returns its magic.
func header(r *bufio.Reader, oldLength, newLength int64) (string, error) {
	head := make([]byte, len(magic))
	_, err := io.ReadFull(r, head)
	format := string(head)
	if err != nil || (format != magic && format != compactMagic) {
		return "", ErrFormat
	}
	from, err1 := binary.ReadUvarint(r)
	to, err2 := binary.ReadUvarint(r)
	if err := errors.Join(err1, err2); err != nil {
		return "", damaged(err)
	}
	if from != uint64(oldLength) || to != uint64(newLength) {
		return "", fmt.Errorf("%w: it is from %d to %d bytes instead of %d to %d", ErrVersions, from, to, oldLength, newLength)
	}
	return format, nil
}

// step copies bytes of the old version, with changes, and then inserts new ones.
type step struct{ seek, take, fresh int64 }

type applier struct {
	src       *bufio.Reader
	old       io.ReaderAt
	oldLength int64
	at        int64 // position in the old version
	left      int64 // bytes still to write

	steps []step // of the section
	add   []byte
	out   []byte
}

// section reads one section and writes its output.
func (a *applier) section(dst io.Writer) error {
	taken, made, err := a.readSteps()
	if err != nil {
		return err
	}
	a.add = append(a.add[:0], make([]byte, taken)...)
	if err := a.fill(a.add); err != nil {
		return err
	}
	a.out = append(a.out[:0], make([]byte, made)...)
	at := int64(0)
	add := a.add
	for _, s := range a.steps {
		a.at += s.seek
		part := a.out[at : at+s.take]
		if _, err := io.ReadFull(io.NewSectionReader(a.old, a.at, s.take), part); err != nil {
			return fmt.Errorf("read old version: %w", err)
		}
		for i := range part {
			part[i] += add[i]
		}
		add = add[s.take:]
		a.at += s.take
		at += s.take
		if err := a.fill(a.out[at : at+s.fresh]); err != nil {
			return err
		}
		at += s.fresh
	}
	a.left -= made
	_, err = dst.Write(a.out)
	return err
}

// readSteps reads the steps of a section. It returns the number of bytes that they
// take from the old version, and the length of the output.
func (a *applier) readSteps() (taken, made int64, err error) {
	count, err := binary.ReadUvarint(a.src)
	if err != nil {
		return 0, 0, damaged(err)
	}
	if count == 0 || count > maxSteps {
		return 0, 0, fmt.Errorf("%w: a section has %d steps", ErrFormat, count)
	}
	a.steps = a.steps[:0]
	limit := min(a.left, maxSection)
	at := a.at
	for range count {
		var s step
		if s, err = a.readStep(); err != nil {
			return 0, 0, err
		}
		// readStep has limited every number, so that no sum can overflow.
		at += s.seek
		if at < 0 || at+s.take > a.oldLength {
			return 0, 0, fmt.Errorf("%w: it reads outside of the old version", ErrFormat)
		}
		at += s.take
		taken += s.take
		made += s.take + s.fresh
		if made > limit {
			return 0, 0, fmt.Errorf("%w: its output is too long", ErrFormat)
		}
		a.steps = append(a.steps, s)
	}
	if made == 0 {
		return 0, 0, fmt.Errorf("%w: a section has no output", ErrFormat)
	}
	return taken, made, nil
}

func (a *applier) readStep() (step, error) {
	seek, err1 := binary.ReadVarint(a.src)
	take, err2 := binary.ReadUvarint(a.src)
	fresh, err3 := binary.ReadUvarint(a.src)
	if err := errors.Join(err1, err2, err3); err != nil {
		return step{}, damaged(err)
	}
	if seek < -a.oldLength || seek > a.oldLength || take > maxSection || fresh > maxSection {
		return step{}, fmt.Errorf("%w: a step is out of range", ErrFormat)
	}
	return step{seek, int64(take), int64(fresh)}, nil
}

func (a *applier) fill(b []byte) error {
	_, err := io.ReadFull(a.src, b)
	return damaged(err)
}

func damaged(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrFormat, err)
}
