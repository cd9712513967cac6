package plan

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

const (
	// minOpenOffers is how many offered pieces an agent may always have outstanding: one to fetch now, and one to
	// fetch next.
	minOpenOffers = 2
	// isolationTimeout is how long an agent may go without an offer or a new piece before the node treats it as
	// isolated, for example behind a firewall. The node then offers it every piece that it lacks. Before its first
	// piece, an agent gets as much more time as the node needs to send one piece to every agent.
	isolationTimeout = 5 * time.Second
	// isolatedOffers is how many open offers an isolated agent has.
	isolatedOffers = 4
	// unplanned is the share of a payload that the node is expected to upload outside the plan: the last pieces, and
	// the pieces for isolated agents.
	unplanned = 0.06
	// Once all agents together lack no more than finalShare of the payload, the node sends the rest itself, because
	// peers would forward it slowly, piece by piece.
	finalShare = 1. / 16
	// The node also sends the rest itself once the agents lack no more than finalBytes, because that is faster than
	// finding peers.
	finalBytes = 1 << 20
	// maxTransit limits the additional offers to a distant agent, in bytes. They depend on the agent's own report of
	// arrived pieces, which may be false.
	maxTransit = 16 << 20
	// While an agent has no piece yet, the number of outstanding offers is divided by startDivisor, so that the
	// first pieces complete sooner.
	startDivisor = 3
	// Tick is the interval of calls to Offers.Tick.
	Tick = 500 * time.Millisecond
	// minSlots is the initial number of offers that may be outstanding over all agents. It is small, so that the
	// first pieces complete soon and agents can exchange them.
	minSlots = 4
	// The node keeps as many offers outstanding as its uplink can send in slotTime, at the highest rate so far.
	// slotTime is long, because agents fetch from many peers at once.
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
// Offers is safe for concurrent use, and takes no other lock while it holds its own.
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
	missingAtRepeat int   // total pieces that agents lacked when repeating began, plus those of agents that joined later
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
	transit   Transit      // counts the offered pieces that are in flight
}

// queuedOffers returns how many pieces offered to the agent still wait for the node's uplink. Pieces that are in
// flight on a long link are not counted.
func (a *agent) queuedOffers() int { return max(0, len(a.offered)-a.transit.Count()) }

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
func (p *Offers) Simulate(now func() time.Time, intN func(n int) int) {
	p.now = now
	p.intN = intN
}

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

// SetRoundTrip records the round-trip time to an agent. An offered piece takes two round trips: offer and request,
// then piece and have message. The agent gets offers for another half round trip, so that its rate can grow.
func (p *Offers) SetRoundTrip(id string, roundTrip time.Duration) {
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

// remove removes an agent and its open offers. The caller must hold mu.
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
				p.offerCount[i] = p.pendingOffers(i) // no agent has the piece any more, so only the pending offers count
			}
		}
	}
}

// pendingOffers returns how many agents a piece is offered to. The caller must hold mu.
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

// addPiece records one piece of an agent. The caller must hold mu.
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

// fillSlots offers pieces to agents until the limit of outstanding offers is reached. The caller must hold mu.
func (p *Offers) fillSlots() {
	for _, a := range p.order {
		for a.isolated && a.queuedOffers() < isolatedOffers {
			piece, _ := p.nextPiece(a)
			if piece < 0 {
				break
			}
			p.offer(a, piece)
		}
	}
	open := 0
	known := 0
	slots := p.slots
	inTransit := 0
	for _, a := range p.order {
		open += len(a.offered)
		inTransit += p.exemptOffers(a)
		known += a.pieces
		if a.pieces == 0 { // this agent cannot upload before it has a piece, so let the first pieces complete sooner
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

// exemptOffers returns how many offers to a distant agent do not count against the limit of outstanding offers. So a
// distant agent whose link fails blocks no more of that limit than any other agent. The caller must hold mu.
func (p *Offers) exemptOffers(a *agent) int {
	if a.transit.Delay == 0 {
		return 0
	}
	return max(min(a.transit.Count(), p.pieces-a.pieces), len(a.offered)-p.slotsPerAgent())
}

// slotsPerAgent returns how many offers one agent may have outstanding. The caller must hold mu.
func (p *Offers) slotsPerAgent() int { return max(minOpenOffers, p.slots/max(1, len(p.agents))) }

// mayRepeat reports whether the node may offer a piece that it has offered before. known is the total number of
// pieces that agents have, and open the number of outstanding offers.
//
// The allowed repeats are spread evenly over the rest of the distribution. In that phase the agents' downlinks are
// nearly full, so a burst would slow other transfers more than it helps. The caller must hold mu.
func (p *Offers) mayRepeat(known, open int) bool {
	left := p.pieces*len(p.order) - known
	lacking := float64(left) * float64(p.pieceLength)
	if p.copies == 0 || lacking <= max(finalShare*float64(p.pieces)*float64(p.pieceLength), finalBytes) {
		return true
	}
	promised := p.sent + int64(open)*p.pieceLength
	if !p.repeating {
		p.repeating = true
		p.missingAtRepeat = left
		p.sentAtRepeat = promised
	}
	progress := 1 - float64(left)/float64(max(1, p.missingAtRepeat))
	return float64(promised-p.sentAtRepeat) <= (p.copies-1-unplanned)*progress*float64(p.pieces)*float64(p.pieceLength)
}

// canReceive reports whether an agent may get another offer. The fewer agents, the more offers each may have: a fast
// link must not wait until one piece is verified before it gets the next. The caller must hold mu.
func (p *Offers) canReceive(a *agent) bool {
	return a.queuedOffers() < p.slotsPerAgent() && a.pieces+len(a.offered) < p.pieces
}

// slowestPeer returns the agent with the fewest pieces among those that can take another offer, or a if none has
// fewer than a. Peers serve all agents equally, so only the node can help a slow agent to catch up. The caller must
// hold mu.
func (p *Offers) slowestPeer(a *agent) *agent {
	for _, o := range p.order {
		if p.canReceive(o) && o.pieces+len(o.offered) < a.pieces+len(a.offered) {
			a = o
		}
	}
	return a
}

// leastLoaded returns the least busy agent that can take another offer, or nil. An agent counts as busy with the
// pieces that it was offered, and with those that only it has and must upload. The caller must hold mu.
func (p *Offers) leastLoaded() (best *agent) {
	for _, a := range p.order {
		if !p.canReceive(a) {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(a.load(), best.load()), cmp.Compare(a.pieces, best.pieces)) < 0 {
			best = a
		}
	}
	return best
}

// load returns the number of pieces that an agent has to fetch or to send on.
func (a *agent) load() int { return len(a.offered) + len(a.unshared) }

// offer offers a piece to an agent. The caller must hold mu.
func (p *Offers) offer(a *agent, piece int) {
	p.offerCount[piece]++
	a.offered[piece] = true
	a.receiver.Offer(piece)
}

// nextPiece returns the least offered piece that the agent lacks, or -1 if there is none. fresh is true if no agent
// has the piece or was offered it. The caller must hold mu.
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

// Limit sets the maximum number of copies of the payload that the node uploads; agents that no peer serves are
// exempt. With 0 the node repeats pieces as long as that helps an agent. NodeCopies is the lowest limit that does
// not delay agents.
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
			patience += p.timeToServeAll()
		}
		if a.pieces < p.pieces && len(a.offered) == 0 && now.Sub(a.lastPiece) >= patience {
			a.isolated = true
		}
	}
	p.fillSlots()
}

// timeToServeAll returns how long the node needs to send one piece to each agent. The caller must hold mu.
func (p *Offers) timeToServeAll() time.Duration {
	if p.maxRate <= 0 {
		return 0
	}
	return time.Duration(float64(len(p.order)) * float64(p.pieceLength) / p.maxRate * float64(time.Second))
}

// updateSlots adapts the number of slots to the highest upload rate so far. The caller must hold mu.
func (p *Offers) updateSlots(now time.Time, sent int64) {
	elapsed := now.Sub(p.lastTick)
	if !p.lastTick.IsZero() && elapsed > 0 {
		p.maxRate = max(p.maxRate, float64(sent-p.sent)/elapsed.Seconds())
		perSlotTime := float64(sent-p.sent) * float64(slotTime) / float64(elapsed)
		p.slots = max(p.slots, int(perSlotTime/float64(p.pieceLength)))
	}
	p.lastTick = now
	p.sent = sent
}
