package compact

// maxHistory is the number of inserted bytes in which repetitions are found.
const maxHistory = 2 << 20

// literalCoder codes inserted bytes. It predicts each from the bytes before it, from
// the old byte that it replaces, and from an earlier insert that it seems to repeat.
type literalCoder struct {
	*piece
	bytes, repeats *mixer

	history []byte   // a ring of inserted bytes
	written uint32   // the next index in history
	seen    []uint32 // indexes in history, by the hash of the five bytes before them
	match   uint32   // the index in history of the byte that is expected next
	matched uint32   // the number of bytes in a row for which match was right
	hits    uint32   // a bit for each byte: whether match was right
}

func newLiteralCoder(m *model, p *piece, newLength int64) *literalCoder {
	size := tableSize(newLength, maxHistory)
	return &literalCoder{
		piece: p, bytes: m.newMixer(64), repeats: m.newMixer(1),
		history: make([]byte, size), seen: make([]uint32, size/8),
	}
}

func (c *literalCoder) codePiece() {
	c.matched = 0
	for i := margin; i < c.end; i++ {
		c.findMatch(i)
		c.fresh[i] = c.codeByte(i)
		c.remember(c.fresh[i])
	}
}

func (c *literalCoder) findMatch(i int) {
	seen := &c.seen[scale(hash(word(c.fresh, i-4), uint32(c.fresh[i-5])), len(c.seen))]
	plausible := *seen > 0 && c.history[*seen-1] == c.fresh[i-1]
	if c.matched < 5 && (plausible || i == margin) {
		c.match = *seen
	}
	*seen = c.written
}

func (c *literalCoder) codeByte(i int) byte {
	const longMatch = 16 // from here on, one decision for a byte saves time
	expected := c.history[c.match]
	near, far := word(c.fresh, i-4), word(c.fresh, i-8)
	likeOld := bitOf(c.old[i-1] == c.fresh[i-1]) | bitOf(c.old[i-2] == c.fresh[i-2])<<1
	long := bitOf(c.matched >= longMatch)

	repetition := uint32(expected) | c.hits&15<<8 | long<<12
	replaced := uint32(c.old[i]) | likeOld<<8 | bitOf(i == margin)<<10
	column := near&0xff | c.placement(i).fresh%4<<8
	views := contexts{near >> 24, near >> 16, near >> 8, hash(near, far>>24), column, replaced, repetition}
	if long == 1 {
		sure := views
		for k := range sure {
			sure[k] = hash(sure[k], uint32(expected))
		}
		sure[0] = magnitude(c.matched)
		if c.repeats.flag(c.fresh[i] == expected, 0, &sure) {
			return expected
		}
	}
	return byte(c.bytes.symbol(uint64(c.fresh[i]), 8, c.hits&7|likeOld<<3|long<<5, &views))
}

func (c *literalCoder) remember(b byte) {
	hit := bitOf(c.history[c.match] == b)
	c.hits = c.hits<<1 | hit
	c.matched = (c.matched + 1) * hit
	c.history[c.written] = b
	mask := uint32(len(c.history) - 1)
	c.written = (c.written + 1) & mask
	c.match = (c.match + 1) & mask
}
