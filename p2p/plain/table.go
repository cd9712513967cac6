package plain

import (
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"
)

const (
	// peerExpiry is how long a silent peer is remembered, and sweepEvery the time
	// between two sweeps.
	peerExpiry = 5 * interval / 2
	sweepEvery = interval / 4
	// maxListed limits the peers of one payload, and maxListedPerSource those of one source.
	maxListed          = 2000
	maxListedPerSource = 50
	// maxCandidates limits the clients that are considered for one answer.
	maxCandidates = 2 * maxPeers
)

// table lists the members of each swarm of plain clients. It has entries for
// served payloads only. The cost of an answer does not depend on the number of
// peers. The zero value is ready.
type table struct {
	mu     sync.Mutex
	swarms map[string]*swarm // by info hash
	swept  time.Time
}

// swarm holds the clients of one payload.
type swarm struct {
	byAddr   map[netip.AddrPort]*client
	bySource map[netip.Prefix]int
	clients  []*client // each client stores its index
	seeds    int
}

// client is a BitTorrent client, as described by its last announce.
type client struct {
	at    netip.AddrPort
	id    string // 20 bytes
	seed  bool
	seen  time.Time
	index int
}

// announce adds, updates or removes a client and returns random others.
func (t *table) announce(req request, self netip.AddrPort, now time.Time) (a answer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweep(now)
	s := t.swarms[req.infoHash]
	if s == nil {
		s = &swarm{byAddr: map[netip.AddrPort]*client{}, bySource: map[netip.Prefix]int{}}
		t.swarms[req.infoHash] = s
	}
	s.drop(self)
	seed := req.left == 0
	if !req.stopped {
		a.peers = s.pickRandom(req.numWant, !seed) // seeds need no other seeds
		if req.port != 0 && len(s.clients) < maxListed && s.bySource[sourceOf(self.Addr())] < maxListedPerSource {
			s.add(&client{at: self, id: req.peerID, seed: seed, seen: now})
		}
	}
	a.complete = s.seeds
	a.incomplete = len(s.clients) - s.seeds
	if len(s.clients) == 0 {
		delete(t.swarms, req.infoHash)
	}
	return a
}

func (s *swarm) add(p *client) {
	p.index = len(s.clients)
	s.clients = append(s.clients, p)
	s.byAddr[p.at] = p
	s.bySource[sourceOf(p.at.Addr())]++
	if p.seed {
		s.seeds++
	}
}

func (s *swarm) drop(at netip.AddrPort) {
	p := s.byAddr[at]
	if p == nil {
		return
	}
	last := s.clients[len(s.clients)-1]
	s.clients[p.index] = last
	last.index = p.index
	s.clients = s.clients[:len(s.clients)-1]
	delete(s.byAddr, at)
	if source := sourceOf(at.Addr()); s.bySource[source] > 1 {
		s.bySource[source]--
	} else {
		delete(s.bySource, source)
	}
	if p.seed {
		s.seeds--
	}
}

// pickRandom returns up to n random clients. It considers at most maxCandidates.
func (s *swarm) pickRandom(n int, seeds bool) (picked []client) {
	for i := 0; i < min(len(s.clients), maxCandidates) && len(picked) < n; i++ {
		j := i + rand.IntN(len(s.clients)-i)
		s.clients[i], s.clients[j] = s.clients[j], s.clients[i]
		s.clients[i].index = i
		s.clients[j].index = j
		if p := s.clients[i]; seeds || !p.seed {
			picked = append(picked, *p)
		}
	}
	return picked
}

// sweep removes the clients that have not announced for peerExpiry. It does so at most once per sweepEvery. The
// caller must hold mu.
func (t *table) sweep(now time.Time) {
	if t.swarms == nil {
		t.swarms = map[string]*swarm{}
	}
	if now.Sub(t.swept) < sweepEvery {
		return
	}
	t.swept = now
	for hash, s := range t.swarms {
		for at, p := range s.byAddr {
			if now.Sub(p.seen) > peerExpiry {
				s.drop(at)
			}
		}
		if len(s.clients) == 0 {
			delete(t.swarms, hash)
		}
	}
}

func (t *table) size() (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.swarms {
		n += len(s.clients)
	}
	return n
}

func (t *table) clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.swarms = nil
}
