package compact

import "bytes"

// Guessing and mixing are too slow for every byte, and most bytes are in situations
// in which nothing ever changes, such as the middle of an instruction. So each
// situation has a heat, which changes raise and unchanged bytes lower. A run of bytes
// without heat is quiet, and takes a single decision.
const (
	situations = 1 << 18
	maxHeat    = 255
	firstHeat  = 4
	hitHeat    = 64 // what a hit adds; an unchanged byte takes 1
	missHeat   = 8
	afterMiss  = 4 // the number of bytes from a miss on that are never quiet
)

// heatMap holds the heat of situations, and how often quiet runs had a change.
type heatMap struct {
	heat      []uint8
	surprises [11][17]uint32 // probabilities of 32 bits, by the magnitudes of run and calm
}

func newHeatMap(newLength int64) heatMap {
	return heatMap{heat: bytes.Repeat([]byte{firstHeat}, tableSize(newLength, situations))}
}

// heatAt returns the heat of the situation at an index, gap bytes after a change.
func (c *changeCoder) heatAt(i int, gap uint32) *uint8 {
	w := word(c.old, i)
	var situation uint32
	switch {
	case c.isInstruction(i):
		paged := c.registers.holdsPage(w, c.placement(i).old)
		situation = 1<<24 | w>>22 | sizeClass(w)<<10 | bitOf(paged)<<14 | bitOf(w>>5&31 == 31)<<15
	case c.arm64, c.inTable() && gap%4 != 0:
		situation = 2 << 24
	default:
		inRhythm := gap == uint32(c.gaps&0xff)
		situation = word(c.old, i-4)>>16 | sizeClass(w)<<16 | bitOf(c.inTable())<<20
		if inRhythm && gap == uint32(c.gaps>>8&0xff) {
			situation = 3 << 24
		}
	}
	return &c.heat[scale(situation*0x9E3779B1, len(c.heat))]
}

// inTable reports whether the last six changes were whole words apart.
func (c *changeCoder) inTable() bool { return c.gaps&0x030303030303 == 0 }

// skipQuiet codes the quiet run from i on. It returns the index of the first byte
// that has heat or has changed by surprise, or end.
func (c *changeCoder) skipQuiet(i, end int) (next int, surprise bool) {
	position := c.placement(i).fresh
	calm := position - c.lastMiss
	if calm < afterMiss {
		return i, false
	}
	next = i
	for gap := position - c.lastChange; next < end && *c.heatAt(next, gap) == 0; gap++ {
		next++
	}
	if next == i {
		return i, false
	}
	run := uint32(next - i)
	equal := c.equalBytes(i, next)
	p := &c.surprises[magnitude(run)][magnitude(calm)/2]
	if c.code(bitOf(equal < run), *p>>16|1) == 0 {
		*p -= *p >> 9
		return next, false
	}
	*p += ^*p >> 9
	gap := position - c.lastChange
	equal = uint32(c.surprise.symbol(uint64(equal), magnitude(run-1), magnitude(run), &contexts{
		0, run, position % 8, word(c.old, i), hash(gap, uint32(c.gaps&0xff)), word(c.old, i-2), hash(run, word(c.old, next-4)),
	}))
	return i + int(min(equal, run-1)), true
}

// equalBytes returns the number of unchanged bytes from i on. An arm64 instruction
// changes as a whole.
func (c *changeCoder) equalBytes(i, end int) uint32 {
	if !c.encoding() || bytes.Equal(c.old[i:end], c.fresh[i:end]) {
		return uint32(end - i)
	}
	first := i
	for c.old[first] == c.fresh[first] {
		first++
	}
	for start := max(i, first-3); start < first; start++ {
		if c.isInstruction(start) {
			return uint32(start - i)
		}
	}
	return uint32(first - i)
}
