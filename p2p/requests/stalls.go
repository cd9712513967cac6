package requests

import (
	"sync"
	"time"
)

const (
	// StallTimeout is how long a peer may hold requests without delivering a
	// block.
	StallTimeout = 20 * time.Second
	// A peer counts as stalled only if the other peers have meanwhile delivered minReceived blocks per connected
	// peer. Under a low rate limit all peers are slow, and none is at fault.
	minReceived = 8
	// StallPenalty is how long a stalled peer is refused.
	StallPenalty = 2 * time.Minute
	// StallInterval is how often peers are checked for stalls.
	StallInterval = time.Second
)

// Stalls finds peers that accept requests for a payload and deliver nothing, or one byte at a time. The BitTorrent
// library gives their requests to other peers only when it runs out of work, and keeps the connection. Stalls is
// safe for concurrent use, and takes no other lock while it holds its own. The zero value is ready.
type Stalls struct {
	mu    sync.Mutex
	peers map[string]*outstanding // by synthetic address
}

// outstanding tracks the unanswered requests to one peer.
type outstanding struct {
	open     int           // requests that are not answered
	peak     int           // highest value of open since it was last zero
	waited   time.Duration // time with unanswered requests since the last block
	received int           // blocks that other peers delivered meanwhile
}

func (s *Stalls) peer(addr string) *outstanding {
	if s.peers == nil {
		s.peers = make(map[string]*outstanding)
	}
	a := s.peers[addr]
	if a == nil {
		a = &outstanding{}
		s.peers[addr] = a
	}
	return a
}

// Sent records a request to a peer.
func (s *Stalls) Sent(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.peer(addr)
	a.open++
	a.peak = max(a.peak, a.open)
}

// Removed records that a request was answered, rejected or cancelled.
func (s *Stalls) Removed(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.peers[addr]; a != nil && a.open > 0 {
		a.open--
		if a.open == 0 {
			a.peak = 0
		}
	}
}

// Busy reports whether a peer has still to answer more than half of its requests.
func (s *Stalls) Busy(addr string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.peers[addr]
	return a != nil && a.open > 1 && 2*a.open > a.peak
}

// Idle reports whether a peer has no request to answer.
func (s *Stalls) Idle(addr string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.peers[addr]
	return a == nil || a.open == 0
}

// IsDelivering reports whether a peer has outstanding requests, and has been silent for less than patience.
func (s *Stalls) IsDelivering(addr string, patience time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.peers[addr]
	return a != nil && a.open > 0 && a.waited < patience
}

// BlockReceived records that a peer has delivered a block.
func (s *Stalls) BlockReceived(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for other, a := range s.peers {
		switch {
		case other == addr:
			a.waited = 0
			a.received = 0
		case a.open > 0:
			a.received++
		}
	}
}

// Forget removes a peer.
func (s *Stalls) Forget(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.peers, addr)
}

// Tick adds d to the waiting time of each peer with outstanding requests, and returns the addresses of the peers
// that have stalled for longer than patience.
func (s *Stalls) Tick(d, patience time.Duration) (stalled []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for addr, a := range s.peers {
		if a.open == 0 {
			continue
		}
		a.waited += d
		if a.waited >= patience && a.received >= minReceived*len(s.peers) {
			stalled = append(stalled, addr)
		}
	}
	return stalled
}
