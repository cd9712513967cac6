package plan

import (
	"hash/fnv"
	"iter"
	"slices"
	"time"
)

// settleTime is how long a machine waits for competing claims to a piece before it fetches the piece. It covers many
// round trips of a local network.
const settleTime = 80 * time.Millisecond

// confirmTime is how long a machine waits at most for the other machines of its site to confirm its claim to a
// piece. A machine that is busy, or waits for its disk, can answer much later than settleTime.
const confirmTime = 3 * time.Second

// renewTime is the least time between two repeats of a claim.
const renewTime = 2 * time.Second

// ClaimState says whether a machine intends to fetch a piece for its site. The numbers are part of the wire format.
type ClaimState byte

// The states of a claim.
const (
	Withdrawn ClaimState = 0 // the machine will not fetch the piece after all
	Intended  ClaimState = 1 // the machine will fetch the piece, unless a neighbour has a better claim
	Fetching  ClaimState = 2 // the machine has requested the piece from outside the site
	// Confirmed acknowledges a neighbour's Intended claim. It is sent after the sender's own claims, so the receiver
	// then knows all competing ones. An agent that gets only its update may ignore it.
	Confirmed ClaimState = 3
)

// claim is the declared intent of this machine, or of a neighbour, to fetch a piece for the site.
type claim struct {
	state ClaimState
	since time.Time
	moved time.Time // when the source last delivered a block; equal to since before the first one
	from  Source    // nil for the claim of a neighbour

	confirmedBy []string // IDs of neighbours
}

// Next returns the pieces that may be requested from outside the site from now on, each from one
// source. Call it regularly, and call NextMessage after each call.
func (d *Division) Next() (list []Release) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.claimMore()
	for i, c := range d.claims {
		switch {
		case c.state != Intended:
		case d.isWaitingForNeighbours() || d.isExpectedFromNeighbour(i) || d.isOutranked(i):
			d.withdraw(i)
		case d.isClaimSettled(i):
			d.sources[c.from][i] = false
			d.claim(i, c.from, Fetching)
			list = append(list, Release{c.from, i})
		}
	}
	return list
}

// isClaimSettled reports whether this machine may act on its claim to a piece: settleTime has passed, and the other
// machines of the site have confirmed the claim. A machine that does not confirm within confirmTime is no longer
// waited for. The caller must hold mu.
func (d *Division) isClaimSettled(piece int) bool {
	c := d.claims[piece]
	age := d.now().Sub(c.since)
	for id, n := range d.neighbours {
		if !n.awaited || n.has[piece] || slices.Contains(c.confirmedBy, id) {
			continue
		}
		if age < confirmTime {
			return false
		}
		n.awaited = false
	}
	return len(d.neighbours) == 0 || age >= settleTime
}

// Take claims a piece that no machine of the site has or fetches, and returns its index, or -1 if there is none. It
// is for a source that has all pieces and is not a peer, such as the HTTPS fallback. If the piece does not arrive,
// the caller must call Remove.
func (d *Division) Take(from Source) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	free := slices.Collect(d.unclaimed(len(d.claims) == 0))
	if len(free) == 0 {
		return -1
	}
	last := free[len(free)-1] // take the last one, because a lost connection may already have delivered blocks of the first ones
	d.claim(last, from, Fetching)
	return last
}

// RecordDelivery records that a block has arrived from a source. It renews the claims to the pieces that come from
// that source, so that other machines do not take them over on a slow link.
func (d *Division) RecordDelivery(from Source) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.now()
	for i, c := range d.claims {
		if c.from == from && c.state == Fetching && now.Sub(c.moved) >= renewTime {
			c.moved = now
			d.queueClaim(i, Fetching)
		}
	}
}

// claimMore claims unclaimed pieces until this machine has as many open claims as it may. The caller must hold mu.
func (d *Division) claimMore() {
	open := 0
	load := map[Source]int{}
	stuck := map[Source]bool{}
	for _, c := range d.claims {
		if d.isOverdue(c) {
			stuck[c.from] = true
			continue
		}
		open++
		load[c.from]++
	}
	window := d.maxClaims()
	for i := range d.unclaimed(open == 0) {
		if open >= window {
			return
		}
		if from := d.bestSource(i, load, stuck); from != nil {
			d.claim(i, from, Intended)
			open++
			load[from]++
		}
	}
}

// maxClaims returns how many pieces this machine may claim at a time. The caller must hold mu.
func (d *Division) maxClaims() int {
	switch {
	case len(d.neighbours) >= manyNeighbours:
		return d.window / minWindow
	case d.pieceTime > slowPiece && d.fewUnclaimed():
		return 1 // otherwise one machine would fetch the last pieces alone, while the others are idle
	case d.pieceTime > verySlowPiece:
		return minWindow - 1
	}
	return d.window
}

// fewUnclaimed reports whether there are no more unclaimed pieces than other machines in the site. The caller must
// hold mu.
func (d *Division) fewUnclaimed() bool {
	left := 0
	for range d.unclaimed(false) {
		left++
		if left > len(d.neighbours) {
			return false
		}
	}
	return true
}

// bestSource returns the least loaded source that has the piece and is not stuck, or nil. The caller must hold mu.
func (d *Division) bestSource(piece int, load map[Source]int, stuck map[Source]bool) (best Source) {
	for from, has := range d.sources {
		usable := has[piece] && !stuck[from]
		if usable && (best == nil || load[from] < load[best]) {
			best = from
		}
	}
	return best
}

// unclaimed yields the pieces that no machine of the site has or has claimed. If idle is true, it also yields pieces
// whose claim by another machine is overdue; a busy machine would not fetch them any sooner. The caller must hold
// mu.
func (d *Division) unclaimed(idle bool) iter.Seq[int] {
	return func(yield func(int) bool) {
		if d.isWaitingForNeighbours() {
			return
		}
		d.updateOwedSince()
		for _, i := range d.order {
			if c := d.claims[i]; d.have[i] || (c != nil && !d.isOverdue(c)) {
				continue
			}
			if d.isExpectedFromNeighbour(i) || d.isClaimedByNeighbour(i, idle) {
				continue
			}
			if !yield(i) {
				return
			}
		}
	}
}

// claim sets this machine's claim to a piece. The caller must hold mu.
func (d *Division) claim(piece int, from Source, state ClaimState) {
	d.claims[piece] = &claim{state: state, since: d.now(), moved: d.now(), from: from}
	d.queueClaim(piece, state)
}

// withdraw ends this machine's claim to a piece. The caller must hold mu.
func (d *Division) withdraw(piece int) {
	delete(d.claims, piece)
	d.queueClaim(piece, Withdrawn)
}

func seedOf(id string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(id))
	return h.Sum64()
}

// pieceWeight returns the rendezvous hash of a piece for the machine with the given seed. Of two machines that claim a
// piece, the one with the higher weight wins.
func pieceWeight(seed uint64, piece int) uint64 { return mix(seed ^ mix(uint64(piece)+1)) }

// mix is the finalizer of SplitMix64 (Steele, Lea and Flood, 2014).
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
