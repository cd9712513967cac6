package missing

import (
	"maps"
	"slices"
	"time"
)

// One machine at a time has the turn to bring files to a node, and no two nodes ask for the same file at once.

const (
	// maxHolders is the number of machines that are remembered for a file, of the metered ones and of the others each.
	maxHolders = 8
	// A machine loses its turn if it takes turnPatience for leastProgress bytes, or to begin.
	turnPatience  = time.Minute
	leastProgress = 16 << 10
	// slowestCheck is the rate in bytes per second at which a weak machine verifies a file before it begins.
	slowestCheck = 2 << 20
	// maxStrikes is the number of turns in a row that a machine may lose without having brought anything.
	maxStrikes = 3
)

// holder is a machine that has offered files.
type holder struct {
	supply  supply // meteredOffer or freeOffer
	offered time.Time
	until   time.Time // when its next poll is overdue
	strikes int
	resting time.Time // until when other machines go first, because it has lost its turn
}

// turn belongs to the machine that is bringing files. The zero turn is nobody's.
type turn struct {
	agent        string
	key          string // of the file that it was last asked for; empty before the first
	lastProgress time.Time
}

// offer replaces the offer of a machine.
func (b *board) offer(agent string, keys []string, metered bool, now time.Time) {
	for _, w := range b.files {
		w.holders = slices.DeleteFunc(w.holders, func(id string) bool { return id == agent })
	}
	if b.refused[agent] {
		return
	}
	h := b.holders[agent]
	if h == nil {
		h = &holder{offered: now, until: now.Add(b.patience)}
		b.holders[agent] = h
	}
	h.supply = freeOffer
	if metered {
		h.supply = meteredOffer
	}
	for _, key := range keys {
		w := b.files[key]
		if w == nil || w.confirmed.IsZero() || slices.Contains(w.holders, agent) || b.countHolders(w, h.supply) == maxHolders {
			continue
		}
		w.holders = append(w.holders, agent)
		h.offered = now
	}
}

func (b *board) countHolders(w *wanted, of supply) (n int) {
	for _, agent := range w.holders {
		if b.holders[agent].supply == of {
			n++
		}
	}
	return n
}

// mayBring reports whether a machine is the right one to bring a file now.
func (b *board) mayBring(agent string, w *wanted, now time.Time) bool {
	h := b.holders[agent]
	switch {
	case !slices.Contains(w.holders, agent), now.Before(w.retryAt):
		return false
	case w.compared.Before(h.offered): // another node may be getting the file
		return false
	case h.supply == meteredOffer && (b.young(w, now) || b.countHolders(w, freeOffer) > 0):
		return false
	case h.supply == w.elsewhere:
		return b.self < w.by
	}
	return h.supply > w.elsewhere
}

// nextFor returns the file that a machine should bring next, or nil. That is the one that it has begun, or else one that
// machines wait for.
func (b *board) nextFor(agent, begun string, now time.Time) *wanted {
	keys := []string{begun}
	for _, w := range b.waiters {
		keys = append(keys, w.key)
	}
	for _, key := range slices.AppendSeq(keys, maps.Keys(b.files)) {
		if w := b.files[key]; w != nil && b.mayBring(agent, w, now) {
			return w
		}
	}
	return nil
}

// polled notes the poll of a machine whose next one is overdue at until. It reports whether the machine has the turn, and
// whether it may get the turn soon.
func (b *board) polled(agent string, until, now time.Time) (hasTurn, soon bool) {
	h := b.holders[agent]
	if h == nil {
		return false, false
	}
	h.until = until
	if b.turn.agent != "" {
		return b.turn.agent == agent, false
	}
	if now.After(h.resting) && b.nextFor(agent, "", now) != nil {
		b.turn = turn{agent: agent, lastProgress: now}
		return true, false
	}
	return false, now.Sub(h.offered) < b.patience && h.supply == freeOffer
}

// progressed notes that the machine with the turn has uploaded leastProgress bytes, or a whole file.
func (b *board) progressed(now time.Time) {
	b.turn.lastProgress = now
	if h := b.holders[b.turn.agent]; h != nil {
		h.strikes = 0
	}
}

// refuse drops the offers of a machine, and takes no new ones.
func (b *board) refuse(agent string) {
	b.refused[agent] = true
	b.dropHolder(agent)
}

func (b *board) dropHolder(agent string) {
	for _, w := range b.files {
		w.holders = slices.DeleteFunc(w.holders, func(id string) bool { return id == agent })
	}
	delete(b.holders, agent)
	if b.turn.agent == agent {
		b.turn = turn{}
	}
}

// sweepHolders ends a turn that brings nothing, and drops the machines that have gone or have nothing left to bring.
func (b *board) sweepHolders(now time.Time) {
	if agent := b.turn.agent; agent != "" && now.Sub(b.turn.lastProgress) > turnPatience {
		b.turn = turn{}
		h := b.holders[agent]
		h.strikes++
		h.resting = now.Add(b.patience)
		if h.strikes == maxStrikes {
			b.refuse(agent)
		}
	}
	needed := map[string]bool{}
	for _, w := range b.files {
		for _, agent := range w.holders {
			needed[agent] = true
		}
	}
	for agent, h := range b.holders {
		switch {
		case agent == b.turn.agent:
		case !needed[agent]:
			delete(b.holders, agent)
		case now.After(h.until):
			b.dropHolder(agent)
			b.searchAnew(now) // it offers its files again when it is back, and so do machines that were not remembered
		}
	}
}
