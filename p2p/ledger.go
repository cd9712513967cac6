package p2p

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/p2p/peers"
)

const (
	// suspicionTime is how long a suspected peer is disconnected.
	suspicionTime = 5 * time.Second
	// minCorrupt is how many corrupt pieces a peer must have contributed to before it is disconnected as a suspect.
	minCorrupt = 2
)

// ledger counts payload bytes by sender. Bytes count once their piece is verified; those of corrupt pieces are
// counted separately. It is safe for concurrent use, and takes no other lock while it holds its own.
type ledger struct {
	self peers.Peer

	mu           sync.Mutex
	pending      map[int]map[peers.Peer]int64 // by piece
	fallback     map[int]int64                // bytes from the fallback, by piece
	records      map[string]*record           // by peer ID
	suspectUntil time.Time                    // when the present suspect may connect again
	opened       time.Time
	lastVerified time.Time // zero until a piece was verified
	sums         Stats
}

// record holds the totals of what one peer has sent.
type record struct {
	id       string
	node     bool
	verified int64 // bytes
	corrupt  int   // pieces
}

func newLedger(self peers.Peer) *ledger {
	return &ledger{
		self: self, opened: time.Now(), pending: make(map[int]map[peers.Peer]int64),
		fallback: make(map[int]int64), records: make(map[string]*record),
	}
}

func (l *ledger) recordOf(id string) *record {
	r := l.records[id]
	if r == nil {
		r = &record{id: id}
		l.records[id] = r
	}
	return r
}

// addReceived records n bytes of a piece that is not verified yet.
func (l *ledger) addReceived(piece int, from peers.Peer, n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	by := l.pending[piece]
	if by == nil {
		by = make(map[peers.Peer]int64, 1)
		l.pending[piece] = by
	}
	by[from] += n
}

// pieceVerified adds the bytes of a piece to the totals.
func (l *ledger) pieceVerified(piece int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastVerified = time.Now()
	for from, n := range l.pending[piece] {
		r := l.recordOf(from.ID)
		r.node = from.Node
		r.verified += n
		if from.Near {
			l.sums.FromSite += n
		}
		if from.Node {
			l.sums.FromNodes += n
		} else {
			l.sums.FromPeers += n
		}
		if from.Region != l.self.Region {
			l.sums.FromOtherRegions += n
		}
	}
	delete(l.pending, piece)
	l.sums.FromFallback += l.fallback[piece]
	delete(l.fallback, piece)
}

// pieceCorrupt counts the received bytes of a piece as corrupt. It returns the peers that sent the bytes. suspect is
// the peer to disconnect for suspicionTime, or "".
//
// If several peers sent the piece, nobody knows which peer is at fault until the piece arrives correctly. But a fast
// faulty peer can corrupt every attempt. So suspects are disconnected one at a time. If the suspect is the faulty
// peer, the piece then arrives correctly, and the BitTorrent library bans the peer whose blocks differed. If the
// suspect is honest, the faulty peer ends up as the only sender of a corrupt piece, and is banned for that.
func (l *ledger) pieceCorrupt(piece int) (senders []string, suspect string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var worst *record
	for from, n := range l.pending[piece] {
		l.sums.Corrupt += n
		senders = append(senders, from.ID)
		r := l.recordOf(from.ID)
		r.corrupt++
		if worst == nil || moreSuspicious(r, worst) {
			worst = r
		}
	}
	delete(l.pending, piece)
	slices.Sort(senders)
	if len(senders) < 2 || worst.corrupt < minCorrupt || time.Now().Before(l.suspectUntil) {
		return senders, ""
	}
	l.suspectUntil = time.Now().Add(suspicionTime)
	return senders, worst.id
}

// moreSuspicious reports whether peer a is more likely than peer b to send corrupt data. The peer that has sent
// fewer verified bytes is the more suspicious one.
func moreSuspicious(a, b *record) bool {
	return cmp.Or(cmp.Compare(a.verified, b.verified), cmp.Compare(b.corrupt, a.corrupt), cmp.Compare(a.id, b.id)) < 0
}

// addBanned adds a banned machine of the same site to the payload's statistics.
func (l *ledger) addBanned(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.sums.Banned) < api.MaxSources && !slices.Contains(l.sums.Banned, id) {
		// Clip forces a copy, because the Stats that totals has returned share the old slice.
		l.sums.Banned = append(slices.Clip(l.sums.Banned), id)
	}
}

// receivedFallback records n bytes of a piece that came from the HTTPS fallback.
func (l *ledger) receivedFallback(piece int, n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fallback[piece] = n
}

// addCorruptFallback counts n bytes from the HTTPS fallback that failed their hash check.
func (l *ledger) addCorruptFallback(n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sums.Corrupt += n
}

// totals returns the download's statistics so far. whole is true if the payload is complete.
func (l *ledger) totals(whole bool) Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	sums := l.sums
	for _, r := range l.records {
		if r.verified > 0 {
			sums.Sources = append(sums.Sources, api.SwarmSource{ID: r.id, Node: r.node, Bytes: r.verified})
		}
	}
	slices.SortFunc(sums.Sources, func(a, b api.SwarmSource) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.ID, b.ID))
	})
	sums.Sources = sums.Sources[:min(len(sums.Sources), api.MaxSources)]
	switch {
	case !whole:
		sums.Took = time.Since(l.opened)
	case !l.lastVerified.IsZero():
		sums.Took = l.lastVerified.Sub(l.opened)
	}
	return sums
}
