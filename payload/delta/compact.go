package delta

import (
	"fmt"
	"io"

	"redflag/payload/internal/compact"
)

// MakeCompact writes a patch from old to fresh in the second format. For programs it is
// much smaller than that of Make, but it takes longer to apply.
// MakeCompact stops at the first error of dst, and makes empty
// writes to learn of one early.
func MakeCompact(dst io.Writer, old, fresh []byte) error {
	if err := writeHeader(dst, compactMagic, old, fresh); err != nil {
		return fmt.Errorf("make patch: %w", err)
	}
	m := &maker{old: old, fresh: fresh, index: newIndex(old)}
	if err := compact.Encode(dst, old, fresh, m.closeMatches); err != nil {
		return fmt.Errorf("make patch: %w", err)
	}
	return nil
}

// closeMatches yields the matches, but turns the stretches in them that do not resemble
// the old version, such as signatures, into inserts. Those are smaller and quicker to
// code than a change for each byte.
func (m *maker) closeMatches(yield func(compact.Match) bool) {
	at := 0
	for rest := range m.matches {
		for {
			start, end := unrelated(m.old[rest.From:][:rest.Take], m.fresh[at:])
			if start == end {
				break
			}
			if !yield(compact.Match{From: rest.From, Take: start, Insert: end - start}) {
				return
			}
			rest.From += end
			rest.Take -= end
			at += end
		}
		if !yield(rest) {
			return
		}
		at += rest.Take + rest.Insert
	}
}

// unrelated returns the first long stretch in which few bytes of old and fresh are
// equal. The stretch is empty if there is none.
func unrelated(old, fresh []byte) (start, end int) {
	// A different byte adds 1 to the score, and an equal one takes equalWeight.
	const minScore, equalWeight = 16, 4
	score, top := 0, 0
	for i := 0; i < len(old); i++ {
		equal := common(old[i:], fresh[i:])
		i += equal
		score -= min(equal, minScore) * equalWeight
		ended := top >= minScore && score <= top-minScore
		if ended || i == len(old) {
			break
		}
		if score <= 0 {
			score, top = 0, 0
			start = i
		}
		score++
		if score > top {
			top, end = score, i+1
		}
	}
	if top < minScore {
		return 0, 0
	}
	return start, end
}
