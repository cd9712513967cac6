package delta

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"redflag/payload/internal/compact"
)

// minGain is the number of additional equal bytes that justifies a step to another
// alignment.
const minGain = 8

// After denseMisses positions without a match, make only looks at every second
// position, then at every third, up to lastStride: real matches are longer than
// that.
const (
	denseMisses = 16 << 10
	lastStride  = 15
)

// Make writes the patch from old to fresh. level is a level of the zstd tool, from
// 1. It uses four bytes of memory per byte of old, but at most 256 MiB.
func Make(dst io.Writer, old, fresh []byte, level int) error {
	if err := writeHeader(dst, magic, old, fresh); err != nil {
		return fmt.Errorf("make patch: %w", err)
	}
	z, err := zstd.NewWriter(dst, zstd.WithEncoderLevel(zstd.EncoderLevelFromZstd(level)),
		zstd.WithWindowSize(window), zstd.WithEncoderConcurrency(2))
	if err != nil {
		return fmt.Errorf("make patch: %w", err)
	}
	out := bufio.NewWriterSize(z, 256<<10)
	m := &maker{old: old, fresh: fresh, index: newIndex(old)}
	w := &sections{out: out}
	rest := fresh
	for s := range m.matches {
		w.add(s.From, old[s.From:][:s.Take], rest[:s.Take], rest[s.Take:][:s.Insert])
		rest = rest[s.Take+s.Insert:]
	}
	w.flush()
	if err := out.Flush(); err != nil {
		return fmt.Errorf("make patch: %w", err)
	}
	if err := z.Close(); err != nil {
		return fmt.Errorf("make patch: %w", err)
	}
	return nil
}

func writeHeader(dst io.Writer, format string, old, fresh []byte) error {
	head := binary.AppendUvarint([]byte(format), uint64(len(old)))
	head = binary.AppendUvarint(head, uint64(len(fresh)))
	_, err := dst.Write(head)
	return err
}

// maker processes the new version from start to end. It keeps the two versions
// aligned as long as most bytes are equal, as described in Percival, "Naive
// differences of executable code" (2003).
type maker struct {
	old, fresh []byte
	index      *index

	done  int // position in the new version; everything before it is matched
	place int // position in the old version that is aligned with done
}

// matches yields matches that cover the new version.
func (m *maker) matches(yield func(compact.Match) bool) {
	at := 0 // position in the new version up to which everything is compared
	for at < len(m.fresh) {
		at += common(m.aligned(at), m.fresh[at:])
		next, place, ok := m.realign(at)
		if !ok {
			break
		}
		if !yield(m.advance(next, place)) {
			return
		}
		at = next
	}
	yield(m.advance(len(m.fresh), len(m.old)))
}

// aligned returns the old version from the position that is aligned with at.
func (m *maker) aligned(at int) []byte {
	p := m.place + at - m.done
	if p < 0 || p >= len(m.old) {
		return nil
	}
	return m.old[p:]
}

// realign returns the next position from at on where another alignment is better
// than the current one.
func (m *maker) realign(at int) (next, place int, ok bool) {
	missed := 0 // positions without a match; the search gets coarser with them
	for at < len(m.fresh) {
		if n := common(m.aligned(at), m.fresh[at:]); n >= minGain {
			at += n
			missed = 0
			continue
		}
		place, length := m.index.find(m.fresh[at:])
		if length > 0 && length > agreement(m.aligned(at), m.fresh[at:at+length])+minGain {
			return at, place, true
		}
		at += 1 + min(missed/denseMisses, lastStride)
		missed++
	}
	return 0, 0, false
}

// agreement returns the number of positions at which a and b are equal.
func agreement(a, b []byte) (n int) {
	for i := range min(len(a), len(b)) {
		if a[i] == b[i] {
			n++
		}
	}
	return n
}

// advance matches the bytes before next, and then aligns next with place. It extends
// the old alignment forwards and the new one backwards as long as most bytes are
// equal; the bytes in between are inserted as new.
func (m *maker) advance(next, place int) compact.Match {
	ahead := m.reach(next)
	behind := m.reachBack(next, place)
	if over := m.done + ahead - (next - behind); over > 0 {
		split := m.split(next, place, ahead, behind, over)
		ahead, behind = ahead-over+split, behind-split
	}
	match := compact.Match{From: m.place, Take: ahead, Insert: next - behind - m.done - ahead}
	m.done, m.place = next-behind, place-behind
	return match
}

// reach returns how far the current alignment should extend from done: to where the
// equal bytes outnumber the others most.
func (m *maker) reach(next int) (best int) {
	old, fresh := m.aligned(m.done), m.fresh[m.done:next]
	score, top := 0, 0
	for i := 0; i < min(len(fresh), len(old)); i++ {
		equal := common(old[i:], fresh[i:])
		i += equal
		score += equal
		if score > top {
			top, best = score, i
		}
		score--
	}
	return best
}

// reachBack returns how far the new alignment should extend backwards from next.
func (m *maker) reachBack(next, place int) (best int) {
	if next == len(m.fresh) {
		return 0
	}
	score, top := 0, 0
	for i := 1; i <= min(next-m.done, place); i++ {
		if m.old[place-i] == m.fresh[next-i] {
			score++
		} else {
			score--
		}
		if score > top {
			top, best = score, i
		}
	}
	return best
}

// split returns how many bytes of the overlap of both alignments the old one should
// keep.
func (m *maker) split(next, place, ahead, behind, over int) (best int) {
	fresh := m.fresh[next-behind:]
	before, after := m.old[m.place+ahead-over:], m.old[place-behind:]
	score, top := 0, 0
	for i := range over {
		if before[i] == fresh[i] {
			score++
		}
		if after[i] == fresh[i] {
			score--
		}
		if score > top {
			top, best = score, i+1
		}
	}
	return best
}

// sections collects steps and writes them as sections.
type sections struct {
	out *bufio.Writer // its Flush returns the first error

	at    int // position in the old version after the last step
	count int
	made  int
	steps []byte
	adds  []byte
	new   []byte
}

// add appends a step: the bytes taken at place in the old version become wanted,
// and extra follows.
func (s *sections) add(place int, taken, wanted, extra []byte) {
	for len(taken) > 0 || len(extra) > 0 {
		room := maxSection - s.made
		if room == 0 || s.count == maxSteps {
			s.flush()
			continue
		}
		t := min(room, len(taken))
		e := 0
		if t == len(taken) {
			e = min(room-t, len(extra))
		}
		s.steps = binary.AppendVarint(s.steps, int64(place-s.at))
		s.steps = binary.AppendUvarint(s.steps, uint64(t))
		s.steps = binary.AppendUvarint(s.steps, uint64(e))
		for i, b := range wanted[:t] {
			s.adds = append(s.adds, b-taken[i])
		}
		s.new = append(s.new, extra[:e]...)
		s.count++
		s.made += t + e
		place += t
		s.at = place
		taken, wanted, extra = taken[t:], wanted[t:], extra[e:]
	}
}

// flush writes the current section unless it is empty.
func (s *sections) flush() {
	if s.count == 0 {
		return
	}
	head := binary.AppendUvarint(nil, uint64(s.count))
	for _, part := range [][]byte{head, s.steps, s.adds, s.new} {
		_, _ = s.out.Write(part)
	}
	s.count, s.made = 0, 0
	s.steps, s.adds, s.new = s.steps[:0], s.adds[:0], s.new[:0]
}
