package compact

import (
	"fmt"
	"io"
	"slices"
)

// codec walks through a patch, in the same way for encoding and decoding.
type codec struct {
	model
	old       *io.SectionReader
	newLength int64
	source    []byte             // the new version, when encoding
	emit      func([]byte) error // receives the new version, piece by piece

	oldPrograms, newPrograms programs

	section []step
	piece   piece
	at      int64 // position of the piece in the new version

	fields   *mixer
	steps    *stepCoder
	changes  *changeCoder
	literals *literalCoder
	bulk     bulkCoder
}

func newCodec(stream rangeCoder, old *io.SectionReader, newLength int64) *codec {
	c := &codec{old: old, newLength: newLength}
	c.model = model{rangeCoder: stream, counters: make([]counter, 16*tableSize(newLength, maxCounters/16))}
	size := tableSize(newLength, maxPiece) + 2*margin
	c.piece = piece{old: make([]byte, size), fresh: make([]byte, size), end: margin}
	c.fields = c.newMixer(numberSets)
	c.steps = newStepCoder(&c.model, old.Size(), newLength)
	c.changes = newChangeCoder(&c.model, &c.piece, newLength)
	c.literals = newLiteralCoder(&c.model, &c.piece, newLength)
	c.bulk = bulkCoder{rangeCoder: &c.rangeCoder, window: tableSize(max(newLength, maxPiece), maxWindow)}
	return c
}

// The fields that describe the structure of a patch.
const (
	programCount = iota
	programDistance
	programBase
	programARM64
	stepCount
	isBulk
)

func (c *codec) field(name uint32, value int64) int64 {
	return c.fields.number(value, &contexts{name, name, name, name, name, name, name})
}

// codeHead codes what precedes the sections.
func (c *codec) codeHead(old, fresh programs) (err error) {
	c.start()
	c.oldPrograms, err = c.codePrograms(old, c.old.Size())
	if err != nil {
		return err
	}
	c.newPrograms, err = c.codePrograms(fresh, c.newLength)
	return err
}

// codeSection codes the steps in c.section, and then their bytes.
func (c *codec) codeSection() error {
	if err := c.codeSteps(); err != nil {
		return err
	}
	c.changes.moves.reset(c.section, c.at)
	for _, s := range c.section {
		if err := c.codeBytes(s); err != nil {
			return err
		}
	}
	c.section = c.section[:0]
	return nil
}

func (c *codec) codeSteps() (err error) {
	count := c.field(stepCount, int64(len(c.section)))
	if count == 0 || count > min(maxSteps, c.newLength-c.at) {
		return fmt.Errorf("%w: a section has %d steps", ErrFormat, count)
	}
	c.section = slices.Grow(c.section[:0], int(count))[:count]
	for i, s := range c.section {
		c.section[i], err = c.steps.code(s)
		if err != nil {
			return err
		}
	}
	// Each section rebuilds the map of moves, so many short ones would take hours.
	if count < maxSteps && c.steps.at < c.newLength {
		return fmt.Errorf("%w: a section ends early", ErrFormat)
	}
	return nil
}

// codeBytes codes the bytes of a step, piece by piece.
func (c *codec) codeBytes(s step) (err error) {
	for done := int64(0); done < s.length(); {
		if done < int64(s.take) {
			err = c.codeTaken(s.from+done, int64(s.take)-done)
		} else {
			err = c.codeInserted(s, done)
		}
		if c.err() != nil {
			return c.err()
		}
		if err != nil {
			return err
		}
		content := c.piece.content()
		if err := c.emit(content); err != nil {
			return err
		}
		done += int64(len(content))
		c.at += int64(len(content))
	}
	return nil
}

func (c *codec) codeTaken(from, left int64) error {
	if err := c.nextPiece(from, left); err != nil {
		return err
	}
	if !c.encoding() {
		copy(c.piece.content(), c.piece.old[margin:])
	}
	c.changes.codePiece()
	return nil
}

func (c *codec) codeInserted(s step, done int64) error {
	if err := c.nextPiece(s.from+done, s.length()-done); err != nil {
		return err
	}
	content := c.piece.content()
	if len(content) >= minBulk {
		bulk := c.encoding() && c.bulk.suits(content, s)
		if c.field(isBulk, int64(bitOf(bulk))) == 1 {
			return c.bulk.codePiece(content)
		}
	}
	c.literals.codePiece()
	return nil
}

// nextPiece begins a piece of at most left bytes, which is aligned with a position
// of the old version. A piece ends where a program starts.
func (c *codec) nextPiece(from, left int64) error {
	old, oldLeft := c.oldPrograms.at(from)
	fresh, newLeft := c.newPrograms.at(c.at)
	c.piece.next(min(left, oldLeft, newLeft, maxPiece))
	c.piece.start = placement{uint32(from), uint32(c.at), old.origin(), fresh.origin()}
	c.piece.arm64 = old.arm64
	if c.encoding() {
		copy(c.piece.content(), c.source[c.at:])
	}
	return c.piece.readOld(c.old, from)
}
