package compact

import (
	"bytes"
	"encoding/binary"
)

// blockSize is the number of bytes that one decision can declare unchanged.
const blockSize = 512

// changeCoder codes how the bytes that steps take differ in the new version. A change
// is either a hit, a word that one of the guesses has right, or a miss, a single byte.
type changeCoder struct {
	*model
	*piece
	predictor
	heatMap
	block, surprise, changed, hit, miss *mixer

	current guess
	// missed is the guess for a word that began with a miss, at the index missedAt.
	// The predictor learns from it when the word is complete. Then missedAt is 0.
	missed   guess
	missedAt int

	lastChange, lastMiss uint32 // positions in the new version

	// Histories, with the latest entry in the lowest bits.
	blocks      uint32 // a bit for each block: whether it had changes
	gaps        uint64 // a byte for each change: its distance from the one before
	outcomes    uint32 // four bits for each change: the source that was right
	differences uint32 // a byte for each miss
}

func newChangeCoder(m *model, p *piece, newLength int64) *changeCoder {
	return &changeCoder{
		model: m, piece: p, heatMap: newHeatMap(newLength),
		predictor: predictor{notes: make([]note, tableSize(newLength, maxNotes))},
		block:     m.newMixer(2), surprise: m.newMixer(11), changed: m.newMixer(4 << sameField),
		hit: m.newMixer(sources * 4), miss: m.newMixer(4),
	}
}

// codePiece codes the current piece. For the decoder, fresh starts as a copy of old.
func (c *changeCoder) codePiece() {
	c.missedAt = 0
	for i := margin; i < c.end; {
		end := min(i+blockSize, c.end)
		if c.codeBlockFlag(i, end) {
			end = c.codeBlock(i, end)
		}
		i = end
		c.finishMissed(i)
	}
}

// codeBlockFlag codes whether a block has changes.
func (c *changeCoder) codeBlockFlag(i, end int) bool {
	first := bitOf(i == margin)
	length := uint32(end-i)/8<<1 | first
	differs := c.block.flag(!bytes.Equal(c.old[i:end], c.fresh[i:end]), first, &contexts{
		c.blocks & 3, c.blocks & 0xff, c.blocks & 0xfffff, length,
		hash(magnitude(uint32(c.end-i)), c.blocks&1), word(c.old, i),
		magnitude(c.placement(i).fresh - c.lastChange),
	})
	c.blocks = c.blocks<<1 | bitOf(differs)
	return differs
}

// codeBlock codes a block with changes. It returns the index after it, which is beyond
// end if the last word is.
func (c *changeCoder) codeBlock(i, end int) int {
	for i < end {
		var surprise bool
		i, surprise = c.skipQuiet(i, end)
		if i < end {
			c.finishMissed(i)
			i += c.codeAt(i, surprise)
		}
	}
	return i
}

// finishMissed learns from the word that began with a miss, if it ends before i.
func (c *changeCoder) finishMissed(i int) {
	if c.missedAt != 0 && i >= c.missedAt+4 {
		c.learn(&c.missed, word(c.fresh, c.missedAt)-c.missed.word)
		c.missedAt = 0
	}
}

// site describes the surroundings of a byte.
type site struct {
	before uint32 // the four new bytes before it
	after  uint32 // the old word after its own
	gap    uint32 // distance from the last change, in 8 bits
	inMiss uint32 // its offset in a word that began with a miss, or 0
}

// codeAt codes the byte or the word at an index, and returns its length.
func (c *changeCoder) codeAt(i int, surprise bool) int {
	g := &c.current
	c.guess(g, c.piece, i)
	gap := g.at.fresh - c.lastChange
	s := site{before: word(c.fresh, i-4), after: word(c.old, i+4), gap: min(gap, 252|gap%4)}
	if c.missedAt != 0 {
		s.inMiss = uint32(i - c.missedAt)
	}
	heat := c.heatAt(i, gap)
	if !surprise && !c.codeChanged(c.encoding() && c.changeStarts(i), s) {
		c.doubt(g)
		if *heat > 0 && g.form != page { // later instructions need every ADRP
			*heat--
		}
		if c.isInstruction(i) && i+4 <= c.end {
			return 4
		}
		return 1
	}
	length := c.codeChange(i, s)
	if s.inMiss == 0 || length > 1 {
		rise := hitHeat
		if length == 1 {
			rise = missHeat
		}
		*heat = uint8(min(int(*heat)+rise, maxHeat))
		c.gaps = c.gaps<<8 | uint64(s.gap)
		c.lastChange = g.at.fresh
	}
	return length
}

// changeStarts is the encoder's decision whether a change starts at an index. A word
// can change although its first byte does not.
func (c *changeCoder) changeStarts(i int) bool {
	if c.old[i] != c.fresh[i] {
		return true
	}
	change := word(c.fresh, i) - c.current.word
	if change == 0 || i+4 > c.end {
		return false
	}
	const reliable = 1<<nearValue - 1
	return c.isInstruction(i) || c.current.agreeing(change)&reliable != 0
}

// codeChanged codes whether a change starts at a site.
func (c *changeCoder) codeChanged(changed bool, s site) bool {
	g := &c.current
	offers := g.offered | s.inMiss<<sameField
	opcode := c.opcode(s)<<8 | offers
	rhythm := s.gap | uint32(c.gaps)&0xffff<<8 | g.offered&(1<<sameValue)<<24
	value := hash(g.word, s.before>>24)
	trust := offers | g.trust<<8 | uint32(g.form)<<18 | sizeClass(g.word)<<20
	preceding := hash(s.before, g.word&0xff)
	history := s.gap | offers<<8 | c.outcomes&0xff<<16 | g.at.fresh%4<<24
	shape := hash(g.field|offers<<16, s.after&0xff)
	if s.inMiss > 0 {
		shape = hash(c.carry(s), c.expectedDifference(nearValue, s))
	}
	return c.changed.flag(changed, offers, &contexts{opcode, rhythm, value, trust, preceding, history, shape})
}

// opcode returns the bits that would tell the kind of instruction, in machine code.
func (c *changeCoder) opcode(s site) uint32 {
	g := &c.current
	if !c.arm64 {
		return s.before >> 16
	}
	if g.form == inPage {
		return g.word>>22 | magnitude(g.at.old-c.registers[g.word>>5&31].at)<<10
	}
	return g.word >> 24
}

// codeChange codes the change at an index, and returns its length.
func (c *changeCoder) codeChange(i int, s site) int {
	g := &c.current
	wholeWord := i+4 <= c.end
	source := sources
	if wholeWord {
		source = c.codeSource(word(c.fresh, i)-g.word, s)
	}
	c.outcomes = c.outcomes<<4 | uint32(source)
	if source < sources {
		binary.LittleEndian.PutUint32(c.fresh[i:], g.word+g.changes[source])
		c.learn(g, g.changes[source])
		return 4
	}
	if c.missedAt == 0 {
		c.missed = *g
		c.missedAt = i
	}
	c.fresh[i] = c.old[i] + c.codeDifference(c.fresh[i]-c.old[i], s)
	c.lastMiss = g.at.fresh
	return 1
}

// codeSource codes the first source that expects a change. It returns sources if
// there is none.
func (c *changeCoder) codeSource(change uint32, s site) int {
	g := &c.current
	var refused uint32
	for source, expected := range &g.changes {
		if expected == 0 || refused>>source&1 == 1 {
			continue
		}
		agreeing := g.agreeing(expected)
		trust := agreeing | g.trust<<sources | s.inMiss<<20 | uint32(g.form)<<22
		opcode := agreeing | c.opcode(s)<<sources
		history := agreeing | c.outcomes&0xfff<<sources
		amount := hash(expected, s.inMiss)
		rhythm := agreeing | s.gap<<sources | uint32(c.gaps&0xff)<<20
		shape := agreeing | g.field<<sources | sizeClass(expected)<<24
		sequence := hash(expected, c.latest[0])
		set := uint32(source)*4 + bitOf(agreeing == 1<<source)*2 + bitOf(s.inMiss > 0)
		if c.hit.flag(change == expected, set, &contexts{trust, opcode, history, amount, rhythm, shape, sequence}) {
			return source
		}
		refused |= agreeing
	}
	return sources
}

// codeDifference codes what is added to the byte of a miss.
func (c *changeCoder) codeDifference(difference byte, s site) byte {
	w := c.current.word
	old := w & 0xff
	afterOne := old | s.before>>24<<8
	afterThree := old | s.before&^0xff
	ahead := w & 0xffffff
	likeField := c.expectedDifference(sameField, s)
	likeLatest := c.expectedDifference(latest, s)
	likeNear := c.expectedDifference(nearValue, s) | c.expectedDifference(movedTarget, s)<<16
	difference = byte(c.miss.symbol(uint64(difference), 8, s.inMiss, &contexts{
		c.carry(s), afterOne, afterThree, ahead, likeField, likeLatest, likeNear,
	}))
	c.differences = c.differences<<8 | uint32(difference)
	return difference
}

// carry describes the last miss, and whether its addition has overflowed.
func (c *changeCoder) carry(s site) uint32 {
	if s.inMiss == 0 {
		return 0
	}
	last := c.differences & 0xff
	return s.inMiss | last<<2 | bitOf(s.before>>24 < last)<<10
}

// expectedDifference returns the difference that a byte has if its word misses the
// guess of a source narrowly, together with the offset of the byte.
func (c *changeCoder) expectedDifference(source int, s site) uint32 {
	known := 8 * s.inMiss
	expected := c.missed.word + c.missed.changes[source]
	// Take the nearest word that has the bytes which are known already.
	expected += uint32(int32(s.before&^(1<<(32-known)-1)-expected<<(32-known)) >> (32 - known))
	return (expected>>known-c.current.word)&0xff | s.inMiss<<8
}
