package compact

import "math"

// certain is the probability 1.
const certain = 1 << 16

// rangeCoder is a binary arithmetic coder. It encodes if out is set, and decodes if
// in is set.
type rangeCoder struct {
	out *frameWriter
	in  *frameReader

	low, high uint32
	value     uint32 // the last four bytes read
}

func (r *rangeCoder) encoding() bool { return r.out != nil }

// start begins a run of coded bits.
func (r *rangeCoder) start() {
	r.low, r.high = 0, math.MaxUint32
	if r.encoding() {
		return
	}
	for range 4 {
		r.value = r.value<<8 | uint32(r.in.get())
	}
}

// stop ends a run of coded bits. The decoder has then read exactly what the encoder
// has written, so other data can follow.
func (r *rangeCoder) stop() {
	if !r.encoding() {
		return
	}
	for shift := 24; shift >= 0; shift -= 8 {
		r.out.put(byte(r.low >> shift))
	}
}

// code codes a bit that is 1 with the probability p, which is less than certain.
func (r *rangeCoder) code(bit, p uint32) uint32 {
	middle := r.low + uint32(uint64(r.high-r.low)*uint64(p)/certain)
	if !r.encoding() {
		bit = bitOf(r.value <= middle)
	}
	if bit == 1 {
		r.high = middle
	} else {
		r.low = middle + 1
	}
	for r.low>>24 == r.high>>24 {
		if r.encoding() {
			r.out.put(byte(r.low >> 24))
		} else {
			r.value = r.value<<8 | uint32(r.in.get())
		}
		r.low <<= 8
		r.high = r.high<<8 | 0xff
	}
	return bit
}

// err returns the first error of the stream.
func (r *rangeCoder) err() error {
	if r.encoding() {
		return r.out.err
	}
	return r.in.err
}

func bitOf(b bool) uint32 {
	if b {
		return 1
	}
	return 0
}
