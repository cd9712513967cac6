package mirror

import (
	"slices"
	"sync/atomic"
	"time"
)

// Pinner is a part of the node that protects contents from eviction.
type Pinner interface {
	Pinned(sha256 string) bool
	// KnowsPins reports whether the part has found out which contents it needs.
	KnowsPins() bool
}

// pinsPatience is how long after the start nothing is evicted for the sake of a Pinner that does not know its pins. The payload
// of a patch set may be lost for good.
const pinsPatience = 10 * time.Minute

// pins says which contents must stay. After a start that is all of them, until each Pinner has made its plan.
type pins struct {
	pinners []Pinner
	opened  time.Time
	known   atomic.Bool
}

// Pin protects the contents of pinners from eviction. Call it before Open.
func (m *Mirror) Pin(pinners ...Pinner) { m.pins.pinners = append(m.pins.pinners, pinners...) }

func (p *pins) has(sha256 string) bool {
	if !p.known.Load() {
		unready := slices.ContainsFunc(p.pinners, func(pinner Pinner) bool { return !pinner.KnowsPins() })
		if unready && time.Since(p.opened) < pinsPatience {
			return true
		}
		p.known.Store(true)
	}
	return slices.ContainsFunc(p.pinners, func(pinner Pinner) bool { return pinner.Pinned(sha256) })
}
