package plan

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	// minOpenOffers is how many offers an agent has at least that it has not
	// fetched yet: one to fetch, and one to fetch next.
	minOpenOffers = 2
	// isolationTimeout is how long an agent may have no open offer and receive no
	// piece before the node takes it for isolated: behind a firewall, or without
	// peers that send. The node then offers it every piece that it misses. Until
	// its first piece an agent gets additional time, in which the node can send
	// one piece to each.
	isolationTimeout = 5 * time.Second
	// isolatedOffers is how many open offers an isolated agent has.
	isolatedOffers = 4
	// unplanned is how much the node sends beyond the first copy and the repeats, as
	// a share of the payload: the last pieces, and those of isolated agents.
	unplanned = 0.06
	// finalShare is the share of the payload that all agents together may miss
	// when the node sends the rest at once: peers would forward it piece by
	// piece.
	finalShare = 1. / 16
	// finalBytes is the same for small payloads, in bytes: sending them takes
	// less time than finding peers.
	finalBytes = 1 << 20
	// maxTransit bounds the additional offers to a distant agent, in bytes: that pieces have arrived is only its claim.
	maxTransit = 16 << 20
	// startDivisor divides the number of slots while an agent has no piece to
	// exchange yet.
	startDivisor = 3
	// Tick is the interval of calls to Offers.Tick.
	Tick = 500 * time.Millisecond
	// minSlots is how many offers may be open at least, over all agents. It is
	// small, so that the first copies are soon complete and can be exchanged.
	minSlots = 4
	// slotTime is how long the node's uplink needs to send the open offers, at
	// its highest rate so far. It is long, because agents fetch from many peers
	// at once.
	slotTime = 1500 * time.Millisecond
)

// Receiver passes the offers of a node to one agent. Offer must not block and
// must not call the Offers that calls it.
type Receiver interface{ Offer(piece int) }

// Offers decides which agent gets which piece from a node that has them all (BEP
// 16, super-seeding). The node announces no pieces, and offers each piece to one
// agent before it offers any a second time. So agents soon have pieces to
// exchange, and the node sends the payload about once.
//
// Offers is safe for concurrent use, and its lock is a leaf.
type Offers struct {
	pieces      int
	pieceLength int64 // bytes
	now         func() time.Time
	intN        func(n int) int

	mu         sync.Mutex
	copies     float64 // how often the node sends the payload at most; 0 is no limit
	slots      int     // offers that may be open
	maxRate    float64 // highest upload rate so far, in bytes per second
	sent       int64   // payload bytes that the node had sent at the last tick
	lastTick   time.Time
	offerCount []int // by piece: how often it was offered
	owners     []int // by piece: how many agents have it

	repeating       bool  // pieces are offered a second time
	missingAtRepeat int   // pieces that agents missed when that began, in sum, with those of later agents
	sentAtRepeat    int64 // payload bytes that the node had sent or offered when that began

	agents map[string]*agent
	order  []*agent // in the order in which they joined
}

// agent is the state of one agent.
type agent struct {
	receiver  Receiver
	has       []bool
	pieces    int          // how many it has
	offered   map[int]bool // offered, and not received yet
	unshared  map[int]bool // received from the node, and no other agent has it yet
	isolated  bool         // no peer sends it anything
	lastPiece time.Time    // when it last received a piece
	transit   Transit      // of offered pieces
}

// open returns the offers that wait for the node's uplink. The others are on their way over a long link.
func (a *agent) open() int { return max(0, len(a.offered)-a.transit.Count()) }

// NewOffers returns the offers of a payload, without agents. pieceLength is in
// bytes.
func NewOffers(pieces int, pieceLength int64) *Offers {
	return &Offers{
		pieces: pieces, pieceLength: pieceLength, copies: NodeCopies, slots: minSlots,
		now: time.Now, intN: rand.IntN,
		offerCount: make([]int, pieces),
		owners:     make([]int, pieces),
		agents:     make(map[string]*agent),
	}
}

// Simulate replaces the clock and the source of random numbers, so that a run can
// be repeated. It must be called before the first agent joins.
func (p *Offers) Simulate(now func() time.Time, intN func(n int) int) { p.now, p.intN = now, intN }

// Join adds an agent without pieces.
func (p *Offers) Join(id string, to Receiver) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remove(id)
	a := &agent{
		receiver: to, has: make([]bool, p.pieces), lastPiece: p.now(),
		offered: make(map[int]bool, minOpenOffers), unshared: make(map[int]bool),
	}
	p.agents[id] = a
	p.order = append(p.order, a)
	p.missingAtRepeat += p.pieces
}

// Distant records the round trip to an agent. An offer takes two of them: the offer and the request, then the piece
// and its confirmation. Offers for half a round trip more let the rate grow.
func (p *Offers) Distant(id string, roundTrip time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if a := p.agents[id]; a != nil {
		a.transit.Delay = roundTrip * 5 / 2
	}
}

// Leave removes an agent unless it has joined again with another receiver.
func (p *Offers) Leave(id string, to Receiver) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if a := p.agents[id]; a != nil && a.receiver == to {
		p.remove(id)
	}
}

// remove removes an agent and its open offers. It needs mu.
func (p *Offers) remove(id string) {
	a := p.agents[id]
	if a == nil {
		return
	}
	delete(p.agents, id)
	p.order = slices.DeleteFunc(p.order, func(o *agent) bool { return o == a })
	p.missingAtRepeat -= p.pieces - a.pieces
	if len(p.order) == 0 {
		p.repeating = false // agents that join later are a new swarm
	}
	for i := range a.offered {
		p.offerCount[i]--
	}
	for i, has := range a.has {
		if has {
			p.owners[i]--
			if p.owners[i] == 0 {
				p.offerCount[i] = p.pendingOffers(i) // the other copies left with the agent
			}
		}
	}
}

// pendingOffers returns how many agents a piece is offered to. It needs mu.
func (p *Offers) pendingOffers(piece int) (n int) {
	for _, a := range p.order {
		if a.offered[piece] {
			n++
		}
	}
	return n
}

// Has records pieces that an agent announces. A call without pieces means that
// the agent is ready for offers.
func (p *Offers) Has(id string, pieces ...int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := p.agents[id]
	if a == nil {
		return
	}
	for _, i := range pieces {
		p.addPiece(a, i)
	}
	p.fillSlots()
}

// HasAll records that an agent has every piece.
func (p *Offers) HasAll(id string) {
	all := make([]int, p.pieces)
	for i := range all {
		all[i] = i
	}
	p.Has(id, all...)
}

// addPiece records one piece of an agent. It needs mu.
func (p *Offers) addPiece(a *agent, piece int) {
	if piece < 0 || piece >= p.pieces || a.has[piece] {
		return
	}
	a.has[piece] = true
	a.pieces++
	a.lastPiece = p.now()
	p.owners[piece]++
	if !a.offered[piece] {
		a.isolated = false
	} else {
		delete(a.offered, piece)
		if int64(a.transit.Count())*p.pieceLength < maxTransit {
			a.transit.Arrived(a.lastPiece)
		}
		if p.owners[piece] == 1 {
			a.unshared[piece] = true
		}
	}
	if p.owners[piece] < 2 {
		return
	}
	for _, o := range p.order {
		if o != a {
			delete(o.unshared, piece)
		}
	}
}

// fillSlots offers pieces until all slots are in use. It needs mu.
func (p *Offers) fillSlots() {
	for _, a := range p.order {
		for a.isolated && a.open() < isolatedOffers {
			piece, _ := p.nextPiece(a)
			if piece < 0 {
				break
			}
			p.offer(a, piece)
		}
	}
	open, known, slots := 0, 0, p.slots
	inTransit := 0
	for _, a := range p.order {
		open += len(a.offered)
		inTransit += p.beyondSlots(a)
		known += a.pieces
		if a.pieces == 0 { // its uplink is idle until it has a first piece
			slots = max(minSlots, p.slots/startDivisor)
		}
	}
	for ; open < slots+inTransit; open++ {
		a := p.leastLoaded()
		if a == nil {
			return
		}
		piece, fresh := p.nextPiece(a)
		if piece >= 0 && !fresh {
			if !p.mayRepeat(known, open) {
				return
			}
			a = p.slowestPeer(a)
			piece, _ = p.nextPiece(a)
		}
		if piece < 0 {
			return
		}
		p.offer(a, piece)
	}
}

// beyondSlots returns how many offers to a distant agent take no slot. If its link fails, it holds no more slots than
// another agent would. It needs mu.
func (p *Offers) beyondSlots(a *agent) int {
	if a.transit.Delay == 0 {
		return 0
	}
	return max(min(a.transit.Count(), p.pieces-a.pieces), len(a.offered)-p.slotsOfEach())
}

// slotsOfEach returns how many slots one agent may use. It needs mu.
func (p *Offers) slotsOfEach() int { return max(minOpenOffers, p.slots/max(1, len(p.agents))) }

// mayRepeat reports whether a piece may be offered a second time. known is the
// number of pieces that agents have, in sum, and open that of open offers.
//
// A limited number of repeats is spread evenly, from the end of the first offers
// until all agents are complete: during that time the agents' uplinks together carry
// a little less than their downlinks, and bursts into a full link cost other flows
// more than they gain. It needs mu.
func (p *Offers) mayRepeat(known, open int) bool {
	left := p.pieces*len(p.order) - known
	lacking := float64(left) * float64(p.pieceLength)
	if p.copies == 0 || lacking <= max(finalShare*float64(p.pieces)*float64(p.pieceLength), finalBytes) {
		return true
	}
	promised := p.sent + int64(open)*p.pieceLength
	if !p.repeating {
		p.repeating, p.missingAtRepeat, p.sentAtRepeat = true, left, promised
	}
	progress := 1 - float64(left)/float64(max(1, p.missingAtRepeat))
	return float64(promised-p.sentAtRepeat) <= (p.copies-1-unplanned)*progress*float64(p.pieces)*float64(p.pieceLength)
}

// canReceive reports whether an agent may get another offer. The fewer agents,
// the more offers each may have: a fast link must not wait until one piece is
// verified before it gets the next. It needs mu.
func (p *Offers) canReceive(a *agent) bool {
	return a.open() < p.slotsOfEach() && a.pieces+len(a.offered) < p.pieces
}

// slowestPeer returns the agent with the fewest pieces of those that may get
// another offer; a if there is none with fewer. Peers send to all agents alike,
// so a slow one cannot catch up, and the last agent ends the rollout. It needs
// mu.
func (p *Offers) slowestPeer(a *agent) *agent {
	for _, o := range p.order {
		if p.canReceive(o) && o.pieces+len(o.offered) < a.pieces+len(a.offered) {
			a = o
		}
	}
	return a
}

// leastLoaded returns the agent with the least to do of those that may get
// another offer. An agent with pieces that no other agent has is busy sending
// them, the longer the slower its uplink is. It needs mu.
func (p *Offers) leastLoaded() (best *agent) {
	for _, a := range p.order {
		if !p.canReceive(a) {
			continue
		}
		if best == nil || a.load() < best.load() || (a.load() == best.load() && a.pieces < best.pieces) {
			best = a
		}
	}
	return best
}

// load returns the number of pieces that an agent has to fetch or to send on.
func (a *agent) load() int { return len(a.offered) + len(a.unshared) }

// offer offers a piece to an agent. It needs mu.
func (p *Offers) offer(a *agent, piece int) {
	p.offerCount[piece]++
	a.offered[piece] = true
	a.receiver.Offer(piece)
}

// nextPiece returns the piece that was offered least of those that the agent
// misses; -1 if there is none. fresh says that it was never offered. It needs mu.
func (p *Offers) nextPiece(a *agent) (piece int, fresh bool) {
	piece = -1
	start := p.intN(p.pieces)
	for k := range p.pieces {
		i := (start + k) % p.pieces
		if a.offered[i] || a.has[i] {
			continue
		}
		if piece < 0 || p.rank(i) < p.rank(piece) {
			piece = i
		}
	}
	return piece, piece >= 0 && p.offerCount[piece] == 0 && p.owners[piece] == 0
}

// rank orders pieces: least offered first, then rarest.
func (p *Offers) rank(i int) int { return max(p.offerCount[i], p.owners[i])*1024 + p.owners[i] }

// Limit sets how often the node sends the payload to the agents at most, unless some
// of them get it from nobody else. 0 is no limit: the node repeats pieces as long as
// that helps an agent. NodeCopies is the least that does not delay agents.
func (p *Offers) Limit(copies float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.copies = copies
}

// Spreading reports whether the node still has pieces that no agent was offered.
func (p *Offers) Spreading() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.order) > 0 && slices.Contains(p.offerCount, 0)
}

// Tick updates the time and the number of payload bytes that the node has sent.
// It finds isolated agents, and offers them every piece that they miss.
func (p *Offers) Tick(now time.Time, sent int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.updateSlots(now, sent)
	for _, a := range p.order {
		a.transit.Expire(now)
		patience := isolationTimeout
		if a.pieces == 0 {
			patience += p.roundTime()
		}
		if a.pieces < p.pieces && len(a.offered) == 0 && now.Sub(a.lastPiece) >= patience {
			a.isolated = true
		}
	}
	p.fillSlots()
}

// roundTime returns how long the node needs to send one piece to each agent. It
// needs mu.
func (p *Offers) roundTime() time.Duration {
	if p.maxRate <= 0 {
		return 0
	}
	return time.Duration(float64(len(p.order)) * float64(p.pieceLength) / p.maxRate * float64(time.Second))
}

// updateSlots adapts the number of slots to the highest upload rate so far. It
// needs mu.
func (p *Offers) updateSlots(now time.Time, sent int64) {
	elapsed := now.Sub(p.lastTick)
	if !p.lastTick.IsZero() && elapsed > 0 {
		p.maxRate = max(p.maxRate, float64(sent-p.sent)/elapsed.Seconds())
		perSlotTime := float64(sent-p.sent) * float64(slotTime) / float64(elapsed)
		p.slots = max(p.slots, int(perSlotTime/float64(p.pieceLength)))
	}
	p.lastTick, p.sent = now, sent
}
