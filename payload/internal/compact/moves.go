package compact

import (
	"cmp"
	"math"
	"slices"
)

// move says that the old bytes from start on lie shift bytes further in the new
// version. Like all predictions, it computes modulo 2^32.
type move struct{ start, length, shift uint32 }

func (m move) end() uint32 { return m.start + m.length }

// moves tells where the bytes in the first 4 GiB of the old version have gone,
// according to the steps of a section.
type moves struct {
	list     []move   // sorted; each counts up to the start of the next
	pages    []uint32 // for each page of the old version, the move at its start
	pageBits uint32
	end      uint32
}

// reset builds the map from steps that begin at the position at of the new version.
func (m *moves) reset(steps []step, at int64) {
	m.list = slices.Grow(m.list[:0], len(steps))
	for _, s := range steps {
		if s.take > 0 && s.from+int64(s.take) <= math.MaxUint32 {
			m.list = append(m.list, move{uint32(s.from), s.take, uint32(at - s.from)})
		}
		at += s.length()
	}
	slices.SortFunc(m.list, func(a, b move) int {
		return cmp.Or(cmp.Compare(a.start, b.start), cmp.Compare(b.length, a.length), cmp.Compare(a.shift, b.shift))
	})
	m.resolveOverlaps()
	m.indexPages()
}

// resolveOverlaps lets the longer move win where bytes were taken more than once.
func (m *moves) resolveOverlaps() {
	kept := m.list[:0]
	var last move
	for _, next := range m.list {
		end := next.end()
		if end <= last.end() {
			continue
		}
		if next.length <= last.length {
			next.start = max(next.start, last.end())
		}
		next.start = max(next.start, last.start)
		next.length = end - next.start
		kept = append(kept, next)
		last = next
	}
	m.list = kept
	m.end = last.end()
}

func (m *moves) indexPages() {
	m.pageBits = max(magnitude(m.end>>17), 8)
	count := m.end>>m.pageBits + 2
	m.pages = slices.Grow(m.pages[:0], int(count))
	i := 0
	for page := range uint64(count) {
		for i+1 < len(m.list) && uint64(m.list[i+1].start) <= page<<m.pageBits {
			i++
		}
		m.pages = append(m.pages, uint32(i))
	}
}

// shift returns how far the old byte at a position has moved.
func (m *moves) shift(position uint32) (shift uint32, ok bool) {
	if position >= m.end {
		return 0, false
	}
	page := position >> m.pageBits
	low, high := m.pages[page], m.pages[page+1]
	for low < high {
		middle := (low + high + 1) / 2
		if m.list[middle].start <= position {
			low = middle
		} else {
			high = middle - 1
		}
	}
	return m.list[low].shift, true
}
