package missing

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"redflag/internal/wire/bringproto"
)

// board has the files that this node lacks, and all that is known about who has them. It sends no requests and reads no
// clock. Search.mu guards it.
type board struct {
	self string // the ID of this node
	// patience is how long machines get to offer a file: all have polled by then.
	patience time.Duration

	// search changes when machines should look for the files again. It is 0 while none is missing.
	search   uint32
	searched time.Time
	outdated bool // search should change

	files   map[string]*wanted // by key
	holders map[string]*holder // by agent
	waiters map[string]*waiter // by agent
	refused map[string]bool    // the agents that have sent wrong bytes, or none
	turn    turn
}

func newBoard(self string) *board {
	return &board{self: self, files: map[string]*wanted{}, holders: map[string]*holder{}, waiters: map[string]*waiter{}, refused: map[string]bool{}}
}

// supply says how near a node is to having a file. More is nearer. Nodes exchange these numbers.
type supply int

const (
	noSupply supply = iota
	meteredOffer
	unkeptOffer // a free offer to a node that cannot keep the file; metered machines are still spared
	freeOffer
	arriving
	atNode
)

// wanted is a file that this node has failed to fetch.
type wanted struct {
	kept
	// gone says that the file's upstream source has deleted it, or that it has none. Otherwise that source is only out of
	// this node's reach, and machines may well get the file from there.
	gone    bool
	noticed time.Time
	// confirmed is when all living nodes had said that they lack the file too; zero before.
	confirmed time.Time
	// compared is when the last exchange with the other nodes began. elsewhere is their best supply then, and by its node.
	compared  time.Time
	elsewhere supply
	by        string
	holders   []string // the agents that have offered it
	// unkept says that this node could not keep the file. It asks no machine for it before retryAt.
	unkept  bool
	retryAt time.Time
}

// add notes that this node lacks a file.
func (b *board) add(k kept, gone bool, now time.Time) {
	if w := b.files[k.key()]; w != nil {
		w.gone = w.gone || gone
	} else if len(b.files) < bringproto.MaxKeys {
		b.files[k.key()] = &wanted{kept: k, gone: gone, noticed: now}
	}
}

// young reports whether offers may still come from machines that have not polled since the file is missing.
func (b *board) young(w *wanted, now time.Time) bool {
	return now.Sub(cmp.Or(w.confirmed, w.noticed)) < b.patience
}

// supplyHere returns what the machines that poll this node have of a file.
func (b *board) supplyHere(w *wanted) supply {
	if b.turn.agent != "" && b.turn.key == w.key() {
		return arriving
	}
	best := noSupply
	for _, agent := range w.holders {
		best = max(best, b.holders[agent].supply)
	}
	if w.unkept {
		return min(best, unkeptOffer)
	}
	return best
}

// offered reports whether a machine can bring a file to this node or another.
func (b *board) offered(w *wanted) bool {
	return w.elsewhere != atNode && max(b.supplyHere(w), w.elsewhere) > noSupply
}

// blockedAt returns the node that cannot keep an offered file, unless another can get it meanwhile. Otherwise it returns "".
func (b *board) blockedAt(w *wanted) (node string) {
	switch {
	case !b.offered(w), max(b.supplyHere(w), w.elsewhere) >= freeOffer:
		return ""
	case w.unkept:
		return b.self
	case w.elsewhere == unkeptOffer:
		return w.by
	}
	return ""
}

// lost reports whether neither a node nor a machine has a file.
func (b *board) lost(w *wanted, now time.Time) bool {
	return !w.confirmed.IsZero() && !b.young(w, now) && !b.offered(w)
}

// list returns the files that no node has.
func (b *board) list() bringproto.List {
	list, room := bringproto.List{Keys: map[string][]string{}}, bringproto.MaxKeys
	for key, w := range b.files {
		if w.confirmed.IsZero() {
			continue
		}
		for _, target := range w.targets[:min(len(w.targets), room)] {
			list.Keys[target] = append(list.Keys[target], key)
			room--
		}
	}
	return list
}

const (
	// searchAgain is how often machines look again for a lost file that one of them waits for. One may have got it since.
	searchAgain = 10 * time.Minute
	// searchPausePerFile is the least time between two searches, for each missing file.
	searchPausePerFile = 100 * time.Millisecond
	// atNodeLife is how long another node's claim to have a file counts.
	atNodeLife = time.Minute
)

// searchAnew makes all machines look for the missing files. Each pays for the list, so a long one changes rarely.
func (b *board) searchAnew(now time.Time) {
	b.outdated = b.search != 0 && now.Sub(b.searched) < min(time.Duration(len(b.files))*searchPausePerFile, b.patience/2)
	if !b.outdated {
		b.search = rand.Uint32() | 1 // a machine may remember the number from before a restart of this node
		b.searched = now
	}
}

// sweep forgets what is over. lacks reports whether this node still lacks a file that it should keep.
func (b *board) sweep(lacks func(*wanted) bool, now time.Time) {
	maps.DeleteFunc(b.files, func(_ string, w *wanted) bool {
		return !lacks(w) || (w.elsewhere == atNode && now.Sub(w.compared) > atNodeLife)
	})
	b.sweepHolders(now)
	maps.DeleteFunc(b.waiters, func(_ string, w *waiter) bool { return b.files[w.key] == nil || now.Sub(w.last) > waiterLife })
	isConfirmed := func(w *wanted) bool { return !w.confirmed.IsZero() }
	switch {
	case !slices.ContainsFunc(slices.Collect(maps.Values(b.files)), isConfirmed):
		b.search = 0
		clear(b.refused)
	case b.outdated:
		b.searchAnew(now)
	case now.Sub(b.searched) > searchAgain && len(b.awaitedAndLost(now)) > 0:
		b.searchAnew(now)
		clear(b.refused)
	}
}
