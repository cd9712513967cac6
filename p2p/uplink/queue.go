package uplink

import (
	"errors"
	"slices"
	"sync"
	"time"
)

// maxRequests limits the requests of one peer that are not answered. The peers of this swarm keep at most a thousand
// outstanding.
const maxRequests = 2048

// A peer gets one block in each turn. On a fast link it gets up to longestTurn, which saves both sides most of their
// system calls. A link is fast if the peer has had more than fastRequests outstanding, and each block has left within
// fastBlock.
const (
	longestTurn  = 8
	fastRequests = 256
	fastBlock    = 2 * time.Millisecond
)

// ErrTooMany means that a peer requests more blocks than it may have outstanding,
// or one of them twice.
var ErrTooMany = errors.New("peer has too many requests outstanding")

// Block is a part of a piece. Offset and Length are in bytes.
type Block struct{ Piece, Offset, Length int }

// Sender writes to one peer.
type Sender interface {
	// Send sends blocks. It returns once the link has taken most of them.
	Send([]Block) error
	// Reject tells the peer that it will not get these blocks.
	Reject([]Block) error
}

// Queue holds the requests of all peers. It is safe for concurrent use, and takes no other lock while it holds its
// own.
type Queue struct {
	mu      sync.Mutex
	waiting []*Peer // round-robin queue of the peers that have requests and no block in flight
	window  window
	retry   *time.Timer // calls start again when a block is overdue; nil if no peer is waiting
}

// Peer holds the requests of one peer.
type Peer struct {
	queue *Queue
	to    Sender

	// The fields below are guarded by Queue.mu.
	requests []Block
	rejects  []Block // cancelled requests, which must be answered with a reject message
	active   bool    // the peer is in Queue.waiting, or is being served
	eager    bool    // the peer has had more than fastRequests outstanding, and some are left
	turn     int     // how many blocks the peer gets in its next turn
	gone     bool
}

// Join adds a peer to the upload queue. The caller must call Leave when the peer's connection is closed.
func (q *Queue) Join(to Sender) *Peer { return &Peer{queue: q, to: to, turn: 1} }

// Leave removes the peer and its requests.
func (p *Peer) Leave() {
	p.queue.mu.Lock()
	defer p.queue.mu.Unlock()
	p.gone = true
	p.requests = nil
	p.rejects = nil
}

// Request queues a block for the peer.
func (p *Peer) Request(b Block) error {
	p.queue.mu.Lock()
	defer p.queue.mu.Unlock()
	if len(p.requests)+len(p.rejects) >= maxRequests || slices.Contains(p.requests, b) {
		return ErrTooMany
	}
	p.eager = len(p.requests) > fastRequests || (p.eager && len(p.requests) > 0)
	p.requests = append(p.requests, b)
	p.queue.add(p)
	return nil
}

// Cancel rejects a queued block, as BEP 6 demands. It does nothing if the block is in flight.
func (p *Peer) Cancel(b Block) {
	p.queue.mu.Lock()
	defer p.queue.mu.Unlock()
	if i := slices.Index(p.requests, b); i >= 0 {
		p.requests = slices.Delete(p.requests, i, i+1)
		p.rejects = append(p.rejects, b)
		p.queue.add(p)
	}
}

// add puts a peer at the end of the queue if there is something to send to it. The caller must hold mu.
func (q *Queue) add(p *Peer) {
	if p.active || p.gone || len(p.requests)+len(p.rejects) == 0 {
		return
	}
	p.active = true
	q.waiting = append(q.waiting, p)
	q.start()
}

// start begins to send a block to each waiting peer, for as long as the window allows more blocks in flight. The
// caller must hold mu.
func (q *Queue) start() {
	now := time.Now()
	for len(q.waiting) > 0 && q.window.hasRoom(now) {
		p := q.waiting[0]
		q.waiting = slices.Delete(q.waiting, 0, 1)
		go q.serve(p, q.window.enter(now))
	}
	if len(q.waiting) > 0 && q.retry == nil {
		q.retry = time.AfterFunc(q.window.blockTimeout(), func() {
			q.mu.Lock()
			defer q.mu.Unlock()
			q.retry = nil
			q.start()
		})
	}
}

// serve sends a peer its pending reject messages and its next blocks, and then queues the peer again.
func (q *Queue) serve(p *Peer, on *blockInFlight) {
	q.mu.Lock()
	rejects := p.rejects
	p.rejects = nil
	next := p.requests[:min(p.turn, len(p.requests))]
	p.requests = p.requests[len(next):]
	on.more = max(0, len(next)-1)
	q.mu.Unlock()

	var err error
	if len(rejects) > 0 {
		err = p.to.Reject(rejects)
	}
	if err == nil && len(next) > 0 {
		err = p.to.Send(next)
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	q.window.leave(on, now, len(q.waiting) > 0)
	if p.eager && now.Sub(on.since) < time.Duration(p.turn)*fastBlock {
		p.turn = min(2*p.turn, longestTurn)
	} else {
		p.turn = 1
	}
	p.active = false
	if err == nil { // otherwise the connection is being closed
		q.add(p)
	}
	q.start()
}
