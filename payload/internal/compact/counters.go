package compact

import "math/bits"

// counter estimates how likely a 1 is in one context. From the top, it has 18 bits
// of probability, 6 that count the bits seen, and 8 of the context's hash.
type counter uint32

const (
	maxSeen = 63
	// undecided is a counter that has seen nothing.
	undecided counter = 1 << 31
)

func (c counter) seen() uint32 { return uint32(c) >> 8 & maxSeen }

// after returns the counter after it has seen one more bit.
func (c counter) after(bit uint32) counter {
	distance := int32(bit<<18-bit) - int32(c>>14)
	c += counter(distance * curves.rate[c.seen()] >> 12 << 14)
	return c + counter(bitOf(c.seen() < maxSeen)<<8)
}

// maxLogit limits logits, which are ln(p/(1-p)) in units of 1/256.
const maxLogit = 12 * 256

// confidences is the number of classes of counters, by how much they have seen.
const confidences = 4

// curveTables holds functions that would otherwise need floating point or division.
type curveTables struct {
	probability [2*maxLogit + 1]uint16 // by logit + maxLogit
	logit       [4096]int16            // by the top 12 bits of a probability
	rate        [maxSeen + 1]int32     // at which a counter adapts, in 1/4096
	confidence  [maxSeen + 1]uint8
}

var curves = newCurves()

func newCurves() (t curveTables) {
	const one = 1 << 32
	const decay = 4278222805 // e^(-1/256) * one
	odds := uint64(one)
	for x := range maxLogit + 1 {
		p := min(certain*one/(one+odds), certain-1)
		t.probability[maxLogit+x] = uint16(p)
		t.probability[maxLogit-x] = uint16(certain - p)
		odds = odds * decay / one
	}
	x := 0
	for i := range t.logit {
		for int(t.probability[x]) < i*16+8 {
			x++
		}
		t.logit[i] = int16(x - maxLogit)
	}
	for seen := range t.rate {
		t.rate[seen] = int32(2 * 4096 / (2*seen + 3))
		t.confidence[seen] = uint8(bitOf(seen > 1) + bitOf(seen > 3) + bitOf(seen > 20))
	}
	return t
}

// tableSize returns a power of two that suits a number of entries, up to limit.
func tableSize(entries, limit int64) int {
	return 1 << bits.Len64(uint64(min(max(entries, 256), limit)-1))
}

// hash combines two values.
func hash(a, b uint32) uint32 {
	h := (a + b*0x3D4D51CB) * 0x9E3779B1
	return (h ^ h>>15) * 0x85EBCA6B
}

// scale maps a hash to an index below size.
func scale(h uint32, size int) uint32 { return uint32(uint64(h) * uint64(size) >> 32) }

// magnitude returns the number of significant bits of x.
func magnitude(x uint32) uint32 { return uint32(bits.Len32(x)) }
