package inventory

import (
	"encoding/binary"
	"iter"
	"slices"
)

// numbers is a set of positions in a dictionary. Each run of consecutive positions is encoded as a varint:
// twice the distance from the previous run, plus one if a second varint with the run's length follows. Common
// packages therefore cost a few bytes in total, and scattered packages one byte each: half of what a roaring
// bitmap needs for them.
type numbers []byte

// newNumbers encodes distinct positions, which it sorts.
func newNumbers(positions []int) (n numbers) {
	slices.Sort(positions)
	for end := 0; len(positions) > 0; {
		length := 1
		for length < len(positions) && positions[length] == positions[0]+length {
			length++
		}
		if gap := uint64(positions[0]-end) << 1; length == 1 {
			n = binary.AppendUvarint(n, gap)
		} else {
			n = binary.AppendUvarint(binary.AppendUvarint(n, gap|1), uint64(length))
		}
		end, positions = positions[0]+length, positions[length:]
	}
	return n
}

// below yields the positions below limit in ascending order. It stops at damaged data.
func (n numbers) below(limit int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for rest, at := n, 0; len(rest) > 0; {
			gap, size := binary.Uvarint(rest)
			length := uint64(1)
			if size > 0 && gap&1 == 1 {
				rest = rest[size:]
				length, size = binary.Uvarint(rest)
			}
			if size <= 0 || gap>>1 > uint64(limit) {
				return
			}
			rest, at = rest[size:], at+int(gap>>1)
			for range length {
				if at >= limit || !yield(at) {
					return
				}
				at++
			}
		}
	}
}
