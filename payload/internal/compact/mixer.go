package compact

import "math/bits"

const (
	// inputs is the number of contexts from which a bit is predicted.
	inputs = 7
	// maxCounters is the largest size of the table that all mixers share (16 MiB).
	maxCounters = 4 << 20
	// negligible is the error of a prediction below which nothing is learnt.
	negligible = certain / 2048
	// unit is the weight 1.
	unit = 1 << 16
)

// contexts are different views of the situation in which a value is coded.
type contexts [inputs]uint32

// weights says how far each input is trusted, as a difference from unit/4.
type weights struct {
	of      [inputs][confidences]int32
	updates int32
}

// mixer codes one kind of values. It looks up a counter for each context, and
// combines their predictions with weights that it learns (Mahoney, "Adaptive
// weighing of context models for lossless data compression", 2005).
type mixer struct {
	*model
	id     uint32
	sets   []weights // callers choose one for each value
	hashes contexts
}

// model is what all mixers share.
type model struct {
	rangeCoder
	counters []counter
	mixers   uint32
}

func (m *model) newMixer(sets int) *mixer {
	m.mixers++
	return &mixer{model: m, id: m.mixers, sets: make([]weights, sets)}
}

// flag codes a decision.
func (m *mixer) flag(yes bool, set uint32, c *contexts) bool {
	m.locate(c, 0)
	return m.bit(bitOf(yes), set, 0) == 1
}

// symbol codes the low width bits of value, the highest first.
func (m *mixer) symbol(value uint64, width, set uint32, c *contexts) uint64 {
	var known uint64
	var node uint32
	for i := range width {
		if i%4 == 0 {
			m.locate(c, uint32(known)<<12|width<<6|i)
			node = 1
		}
		bit := m.bit(uint32(value>>(width-1-i))&1, set, node)
		node = node<<1 | bit
		known = known<<1 | uint64(bit)
	}
	return known
}

// locate chooses a group of 16 counters for each context. A group serves up to four
// bits in a row, and fits a line of the processor's cache.
func (m *mixer) locate(c *contexts, salt uint32) {
	salt = hash(salt, m.id)
	for i, context := range c {
		m.hashes[i] = hash(context, salt+uint32(i))
	}
}

// bit codes a bit with the counter number node of each group.
func (m *mixer) bit(bit, set, node uint32) uint32 {
	var places [inputs]uint32
	var counters [inputs]counter
	table := m.counters
	for i, h := range &m.hashes { // a loop of its own, so that cache misses overlap
		places[i] = scale(h, len(table)) ^ node
		counters[i] = table[places[i]]
	}
	w := &m.sets[set]
	var sum int64
	for i, c := range &counters {
		unused := undecided | counter(m.hashes[i]&0xff|1)
		if byte(c) != byte(unused) {
			c = unused
		}
		counters[i] = c
		sum += int64(curves.logit[c>>20]) * int64(unit/4+*w.at(i, c))
	}
	p := curves.probability[maxLogit+min(max(sum>>16, -maxLogit), maxLogit)]
	bit = m.code(bit, uint32(p))

	miss := int32(bit*certain) - int32(p)
	if -negligible < miss && miss < negligible {
		return bit
	}
	miss = miss * w.nextRate() >> 4
	for i, c := range &counters {
		*w.at(i, c) += (miss*int32(curves.logit[c>>20]) + 1<<14) >> 15
		table[places[i]] = c.after(bit)
	}
	return bit
}

func (w *weights) at(input int, c counter) *int32 {
	return &w.of[input][curves.confidence[c.seen()]%confidences]
}

// nextRate returns the learning rate, which falls during the first updates.
func (w *weights) nextRate() int32 {
	const settled, finalRate = 1024, 20
	w.updates = min(w.updates+1, settled)
	return finalRate + (settled-w.updates)>>4
}

// numberSets is the number of sets of weights that number needs.
const numberSets = 65

// number codes a value that is not negative: its width in bits, and then the bits
// below the highest.
func (m *mixer) number(value int64, c *contexts) int64 {
	const wide = 15 // most widths are smaller, and take four decisions
	actual := uint64(bits.Len64(uint64(value)))
	width := uint32(m.symbol(min(actual, wide), 4, 0, c))
	if width == wide {
		width = min(wide+uint32(m.symbol(actual-wide, 6, 64, c)), 62)
	}
	if width == 0 {
		return 0
	}
	within := *c
	for i := range within {
		within[i] = ^within[i]
	}
	return 1<<(width-1) | int64(m.symbol(uint64(value), width-1, width, &within))
}
