package plan

import (
	"encoding/binary"
	"slices"
	"time"
)

const (
	// owedTime is how long a machine waits for pieces that other machines of its site have but do not send. After
	// that it fetches them from outside the site.
	owedTime = 5 * time.Second
	// returnTime is how long a machine waits, once, for a disconnected neighbour that has many missing pieces. Such
	// a neighbour usually reconnects: it closes a connection when it learns that the peer is in its own site.
	returnTime = 4 * time.Second
	// claimSize is the size in bytes of a claim in a message to a neighbour: the piece index
	// (4 bytes, big-endian) and the ClaimState.
	claimSize = 5
	// maxNews is how many claims fit into one message.
	maxNews = 1024
)

// neighbour is a connected machine of the same site.
type neighbour struct {
	seed    uint64
	conns   int
	greeted bool
	has     []bool
	claims  map[int]*claim
	news    map[int]ClaimState // claim changes not yet sent to the neighbour; nil if it makes no claims

	toConfirm map[int]bool // the neighbour's Intended claims that this machine has not confirmed yet
	awaited   bool         // whether this machine waits for the neighbour's confirmations; false after a late one
}

// Expect tells the division that the machines ids are in the same site, and delays claims for up to wait until they
// have connected. It has no effect if this machine has waited before or has claimed pieces already.
func (d *Division) Expect(wait time.Duration, ids ...string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.waitUntil.IsZero() || (d.active && len(d.claims) > 0) {
		return
	}
	d.active = true
	d.waitUntil = d.now().Add(wait)
	d.expected = slices.Clone(ids)
}

// Join adds a connection to a neighbour.
func (d *Division) Join(id string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.active = true
	if d.neighbours[id] == nil {
		d.neighbours[id] = &neighbour{seed: seedOf(id), has: make([]bool, len(d.have)), claims: map[int]*claim{}, toConfirm: map[int]bool{}}
	}
	d.neighbours[id].conns++
}

// HandshakeDone records that the handshake with a machine of the same site is complete. divides is true if that
// machine supports claims; one that gets only its update may not.
func (d *Division) HandshakeDone(id string, divides bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.neighbours[id]
	if n == nil {
		return
	}
	n.greeted = true
	if !divides {
		return
	}
	if n.news == nil {
		n.news = map[int]ClaimState{}
		n.awaited = true
	}
	d.queueAllClaims(n)
}

// queueAllClaims queues all of this machine's claims and confirmations to be sent to a neighbour. The caller must
// hold mu.
func (d *Division) queueAllClaims(n *neighbour) {
	if n.news == nil {
		return
	}
	for i, c := range d.claims {
		n.news[i] = c.state
	}
	for i, c := range n.claims {
		if c.state == Intended {
			n.toConfirm[i] = true
		}
	}
}

// Leave removes a connection to a neighbour.
func (d *Division) Leave(id string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.neighbours[id]
	if n == nil {
		return
	}
	n.conns--
	if n.conns > 0 {
		d.queueAllClaims(n) // send everything again, because the last message may be lost with the closed connection
		return
	}
	delete(d.neighbours, id)
	d.expected = slices.DeleteFunc(d.expected, func(other string) bool { return other == id })
	lost := 0
	for i, has := range n.has {
		if !has {
			continue
		}
		d.nearby[i]--
		if d.nearby[i] == 0 && !d.have[i] {
			lost++
		}
	}
	if lost > d.window && len(d.neighbours) == 0 && !d.waited {
		d.waitUntil = d.now().Add(returnTime)
		d.waited = true
		d.expected = nil
	}
}

// Neighbours returns how many neighbours this machine is connected to.
func (d *Division) Neighbours() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.neighbours)
}

// NeighbourHas records pieces that a neighbour announces.
func (d *Division) NeighbourHas(id string, pieces ...int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.neighbours[id]
	for _, i := range pieces {
		if n != nil && d.isMissing(i) && !n.has[i] {
			n.has[i] = true
			d.nearby[i]++
			delete(n.claims, i)
		}
	}
}

// NeighbourSent records that a block has arrived from a neighbour.
func (d *Division) NeighbourSent() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.owedSince = time.Time{}
}

// NextMessage returns the next message for a machine of the same site, or nothing if there is nothing to send. It
// has the changes to this machine's claims since the last call, and confirmations of the other machine's claims.
func (d *Division) NextMessage(id string) (message []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.neighbours[id]
	if n == nil {
		return nil
	}
	for i, state := range n.news {
		if len(message) < maxNews*claimSize {
			message = appendClaim(message, i, state)
			delete(n.news, i)
		}
	}
	for i := range n.toConfirm {
		if len(message) < maxNews*claimSize {
			message = appendClaim(message, i, Confirmed)
			delete(n.toConfirm, i)
		}
	}
	return message
}

func appendClaim(message []byte, piece int, state ClaimState) []byte {
	return append(binary.BigEndian.AppendUint32(message, uint32(piece)), byte(state))
}

// HandleMessage records the claims and confirmations in a message from a machine of the same site, and reports
// whether that machine now waits for a confirmation. A repeated claim keeps its first time, so that repeating it
// cannot block a piece for ever.
func (d *Division) HandleMessage(id string, message []byte) (waits bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.neighbours[id]
	if n == nil || len(message) > maxNews*claimSize || len(message)%claimSize != 0 {
		return false
	}
	for b := range slices.Chunk(message, claimSize) {
		i := int(binary.BigEndian.Uint32(b))
		state := ClaimState(b[claimSize-1])
		if state == Confirmed {
			d.confirm(id, i)
		}
		if !d.isMissing(i) || n.has[i] || state > Fetching {
			continue
		}
		if state == Intended {
			n.toConfirm[i] = true
		}
		if n.claims[i] == nil {
			n.claims[i] = &claim{since: d.now()}
		}
		n.claims[i].state = state
		n.claims[i].moved = d.now()
	}
	return len(n.toConfirm) > 0
}

// confirm records that a neighbour knows this machine's claim to a piece. The caller must hold mu.
func (d *Division) confirm(id string, piece int) {
	if c := d.claims[piece]; c != nil && c.state == Intended && !slices.Contains(c.confirmedBy, id) {
		d.neighbours[id].awaited = true
		c.confirmedBy = append(c.confirmedBy, id)
	}
}

// restartClaimTimers gives the claims of all neighbours their full time again. It is called when this machine gets
// its first source, because until then the site's link was probably down for the neighbours too. The caller must
// hold mu.
func (d *Division) restartClaimTimers() {
	for _, n := range d.neighbours {
		for _, c := range n.claims {
			c.since = d.now()
		}
	}
}

// isWaitingForNeighbours reports whether this machine still delays its claims until the expected machines of its
// site have connected. The caller must hold mu.
func (d *Division) isWaitingForNeighbours() bool {
	if !d.now().Before(d.waitUntil) {
		return false
	}
	for _, id := range d.expected {
		if n := d.neighbours[id]; n == nil || !n.greeted {
			return true
		}
	}
	for _, n := range d.neighbours {
		if n.greeted {
			return false
		}
	}
	return true
}

// queueClaim queues a change of this machine's claim to be sent to all machines of the site. The caller must hold
// mu.
func (d *Division) queueClaim(piece int, state ClaimState) {
	for _, n := range d.neighbours {
		if n.news != nil {
			n.news[piece] = state
		}
	}
}

// isClaimedByNeighbour reports whether a neighbour claims a piece. If inTime is set, late claims are ignored. The caller
// must hold mu.
func (d *Division) isClaimedByNeighbour(piece int, inTime bool) bool {
	for _, n := range d.neighbours {
		c := n.claims[piece]
		if c == nil || c.state == Withdrawn {
			continue
		}
		if !inTime || !d.isOverdue(c) {
			return true
		}
	}
	return false
}

// isOutranked reports whether a neighbour's claim to a piece beats this machine's Intended claim. The caller must hold
// mu.
func (d *Division) isOutranked(piece int) bool {
	for _, n := range d.neighbours {
		c := n.claims[piece]
		if c == nil || d.isOverdue(c) {
			continue
		}
		if c.state == Fetching || (c.state == Intended && pieceWeight(n.seed, piece) > pieceWeight(d.seed, piece)) {
			return true
		}
	}
	return false
}

// isExpectedFromNeighbour reports whether a neighbour has a piece, and is likely to send it. The caller must hold mu.
func (d *Division) isExpectedFromNeighbour(piece int) bool {
	return d.nearby[piece] > 0 && (d.owedSince.IsZero() || d.now().Sub(d.owedSince) < owedTime)
}

// updateOwedSince starts the timer owedSince if a machine of the site has a piece that this machine lacks, and
// clears it otherwise. The caller must hold mu.
func (d *Division) updateOwedSince() {
	switch {
	case !slices.ContainsFunc(d.order, func(i int) bool { return !d.have[i] && d.nearby[i] > 0 }):
		d.owedSince = time.Time{}
	case d.owedSince.IsZero():
		d.owedSince = d.now()
	}
}
