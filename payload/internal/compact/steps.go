package compact

import (
	"fmt"
	"math/bits"
)

const (
	// maxSteps is the largest number of steps in a section.
	maxSteps = 1 << 19
	// maxLength is the largest number of bytes that a step takes or inserts.
	maxLength = 1 << 30
	// anchors is the number of earlier steps to which a step can refer.
	anchors = 16
)

// step takes bytes from the old version, with changes, and then inserts new ones.
type step struct {
	from         int64
	take, insert uint32
}

func (s step) length() int64 { return int64(s.take) + int64(s.insert) }

// anchor is where the taken bytes of an earlier step ended in both versions.
type anchor struct{ old, fresh int64 }

// stepCoder codes steps. Most steps return to about where a recent one left off, so
// their position is coded as a distance from there.
type stepCoder struct {
	choice, distance, take, insert *mixer

	oldLength, newLength int64

	at      int64 // position in the new version
	recent  [anchors]anchor
	last    step
	jump    uint32 // the last distance
	choices uint32 // the last four choices of a start, a byte each
	widths  uint32 // the magnitudes of the last four distances, a byte each
}

func newStepCoder(m *model, oldLength, newLength int64) *stepCoder {
	return &stepCoder{
		choice: m.newMixer(1), distance: m.newMixer(numberSets),
		take: m.newMixer(numberSets), insert: m.newMixer(numberSets),
		oldLength: oldLength, newLength: newLength,
	}
}

// start returns the position in the old version that a choice stands for. The bytes
// since an anchor have either replaced as many old ones, or none.
func (c *stepCoder) start(choice uint32) int64 {
	a := c.recent[choice/2]
	if choice%2 == 1 {
		return a.old
	}
	return a.old + c.at - a.fresh
}

// nearest returns the encoder's choice, from which a position is the cheapest to code.
func (c *stepCoder) nearest(from int64) (best uint32) {
	if !c.choice.encoding() {
		return 0
	}
	cost := func(choice uint32) int {
		return bits.Len64(uint64(zigzag(from-c.start(choice)))) + bits.Len32(choice)
	}
	for choice := range uint32(2 * anchors) {
		if cost(choice) < cost(best) {
			best = choice
		}
	}
	return best
}

// code codes a step, and checks that it stays within both versions.
func (c *stepCoder) code(s step) (step, error) {
	from := c.codePosition(s.from)
	jump := c.choices&0xff | c.widths&0xff<<8
	take := c.take.number(int64(s.take), &contexts{
		0, jump, c.last.take, hash(c.widths&0xffff, magnitude(c.last.take)),
		uint32(from), hash(c.jump, c.last.insert), uint32(c.at)&15 | c.widths&0xff<<8,
	})
	taken := uint32(take)
	insert := c.insert.number(int64(s.insert), &contexts{
		0, hash(jump, magnitude(taken)), taken, c.last.insert,
		uint32(from + take), hash(magnitude(c.last.insert), magnitude(taken)), uint32(c.at+take) & 15,
	})
	if err := c.take.err(); err != nil {
		return step{}, err
	}
	insideOld := from >= 0 && from <= c.oldLength-take
	insideNew := take+insert > 0 && take+insert <= c.newLength-c.at
	if !insideOld || !insideNew || max(take, insert) > maxLength {
		return step{}, fmt.Errorf("%w: a step is out of range", ErrFormat)
	}
	c.recent[0] = anchor{from + take, c.at + take}
	c.last = step{from, taken, uint32(insert)}
	c.at += c.last.length()
	return c.last, nil
}

// codePosition codes where a step starts in the old version, and makes room for its
// anchor.
func (c *stepCoder) codePosition(from int64) int64 {
	taken, inserted := magnitude(c.last.take), magnitude(c.last.insert)
	choice := uint32(c.choice.symbol(uint64(c.nearest(from)), 5, 0, &contexts{
		c.widths & 0xff, c.choices & 0xffff, c.choices, c.widths & 0xf8f8f8f8, c.last.insert,
		taken | inserted<<8 | c.widths&0xf8<<16, hash(c.last.take, c.choices&0xff),
	}))
	c.choices = c.choices<<8 | choice
	start := c.start(choice)
	since := uint32(c.at - c.recent[choice/2].fresh)
	distance := c.distance.number(zigzag(from-start), &contexts{
		0, choice, hash(since, choice%2), hash(c.jump, choice), hash(c.widths&0xfcfc, c.choices&0xffff),
		choice | taken<<8 | inserted<<16, hash(c.last.take, choice),
	})
	c.jump = uint32(distance)
	c.widths = c.widths<<8 | magnitude(c.jump)

	replaced := uint32(anchors - 1)
	if distance < 1024 {
		replaced = choice / 2
	}
	copy(c.recent[1:], c.recent[:replaced])
	return start + unzigzag(distance)
}

// zigzag maps 0, -1, 1, -2, ... to 0, 1, 2, 3, ...
func zigzag(x int64) int64 { return x<<1 ^ x>>63 }

func unzigzag(x int64) int64 { return x>>1 ^ -(x & 1) }
