package plan

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

const (
	// minWindow is the smallest window, the number of pieces that a machine fetches from outside its site
	// at once: one in transit, and others queued behind it so that the link is never idle.
	minWindow = 3
	maxWindow = 256
	// From manyNeighbours machines in a site on, each uses only a third of its window, which is enough to keep the
	// site's link busy.
	manyNeighbours = 12
	// A machine fetches more pieces at a time while a piece takes less than fastPiece, and fewer while it takes more
	// than slowPiece. Both thresholds grow with the round-trip time.
	fastPiece, slowPiece = time.Second, 3 * time.Second
	// If a piece takes longer than verySlowPiece, one more queued piece is enough to keep the link busy.
	verySlowPiece = 10 * time.Second
	// A piece is late after lateFactor times the usual time per piece, but no earlier than minLate. While
	// the usual time is not known, it is late after firstLate.
	lateFactor         = 4
	minLate, firstLate = 10 * time.Second, time.Minute
	// A piece whose source keeps delivering may take slowFactor times as long.
	slowFactor = 6
	// TCP pauses for about pauseTrips round trips when it loses one packet several times.
	pauseTrips = 30
)

// Source is where a machine gets pieces from outside its site, such as a connection to a node.
// It must be comparable.
type Source any

// Release is a piece that a machine may request from a source.
type Release struct {
	From  Source
	Piece int
}

// Division decides which pieces a machine fetches from outside its site, and when, so that each
// piece crosses the site's link once. A machine claims a few pieces that no neighbour has or
// claims, tells its neighbours, and fetches them once they confirm. Rendezvous hashing (Thaler and
// Ravishankar, 1998) gives each machine its own order of pieces, and decides between two claims to
// one piece. There is no coordinator: a neighbour's claims end when its connection closes, or when
// the neighbour is late.
//
// Division is safe for concurrent use, and takes no other lock while it holds its own.
type Division struct {
	seed uint64 // seeds this machine's weights
	now  func() time.Time

	mu         sync.Mutex
	have       []bool            // by piece
	order      []int             // the pieces that were missing at first, by descending weight
	sources    map[Source][]bool // by piece: the source has the piece, and it has not been released
	claims     map[int]*claim
	window     int           // maximum number of claims
	pieceTime  time.Duration // usual time from the request of a piece to its arrival
	fastest    time.Duration // shortest time that a piece has taken
	pause      time.Duration // how long a working connection over the site's link can be silent
	active     bool          // this machine has, or had, neighbours
	waitUntil  time.Time     // end of the wait for neighbours
	expected   []string      // IDs of the machines that may be fetching already
	waited     bool          // this machine has already waited for neighbours to return
	neighbours map[string]*neighbour
	nearby     []int     // by piece: how many neighbours have it
	owedSince  time.Time // since when neighbours have had missing pieces without sending any; zero if they have none
}

// NewDivision returns the division of a payload for the machine with the ID self. has reports which
// pieces the machine already has.
func NewDivision(self string, pieces int, has func(int) bool) *Division {
	d := &Division{
		seed: seedOf(self), now: time.Now, have: make([]bool, pieces), nearby: make([]int, pieces), window: minWindow,
		neighbours: map[string]*neighbour{}, sources: map[Source][]bool{}, claims: map[int]*claim{},
	}
	for i := range d.have {
		d.have[i] = has(i)
		if !d.have[i] {
			d.order = append(d.order, i)
		}
	}
	slices.SortFunc(d.order, func(a, b int) int { return cmp.Compare(pieceWeight(d.seed, b), pieceWeight(d.seed, a)) })
	return d
}

// Active reports whether this machine divides the download with other machines of its site. If so, the caller must
// pass every piece that a source announces to Add, and may request a piece only when Next returns it.
func (d *Division) Active() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.active
}

// SetRoundTrip records the round-trip time of the site's link. The longer it is, the more time a claimed piece gets
// to arrive.
func (d *Division) SetRoundTrip(roundTrip time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pause = min(pauseTrips*roundTrip, firstLate)
}

// Add records pieces that a source outside the site has.
func (d *Division) Add(from Source, pieces ...int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.sources) == 0 {
		d.restartClaimTimers()
	}
	if d.sources[from] == nil {
		d.sources[from] = make([]bool, len(d.have))
	}
	for _, i := range pieces {
		if d.isMissing(i) {
			d.sources[from][i] = true
		}
	}
}

// MarkFetching claims a piece that this machine is already requesting although Next has not returned it, for example
// because it did not know the other machines of its site yet.
func (d *Division) MarkFetching(from Source, piece int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isMissing(piece) {
		d.claim(piece, from, Fetching)
	}
}

// Remove removes a source, and withdraws the claims to its pieces.
func (d *Division) Remove(from Source) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.sources, from)
	for i, c := range d.claims {
		if c.from == from {
			d.withdraw(i)
		}
	}
}

// Has records a piece that this machine has verified.
func (d *Division) Has(piece int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c := d.claims[piece]; c != nil && c.state == Fetching {
		d.adaptWindow(d.now().Sub(c.since))
	}
	d.have[piece] = true
	delete(d.claims, piece) // no withdrawal is sent, because the have message for the piece ends the claim
	for _, n := range d.neighbours {
		delete(n.claims, piece)
	}
}

// Awaits reports whether this machine or another one in the site is fetching a piece that is not overdue.
func (d *Division) Awaits() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.order, func(i int) bool {
		c := d.claims[i]
		return (c != nil && !d.isOverdue(c)) || d.isClaimedByNeighbour(i, true)
	})
}

// adaptWindow adjusts how many pieces are fetched at a time, according to how long the last piece took. The caller
// must hold mu.
func (d *Division) adaptWindow(took time.Duration) {
	d.pieceTime = max(took, (3*d.pieceTime+took)/4)
	d.fastest = min(cmp.Or(d.fastest, took), took)
	switch {
	case took < max(fastPiece, d.fastest*3/2):
		d.window = min(d.window+1, maxWindow)
	case took > max(slowPiece, 2*d.fastest):
		d.window = max(d.window-1, minWindow)
	}
}

// isOverdue reports whether a piece should have arrived by now. The caller must hold mu.
func (d *Division) isOverdue(c *claim) bool {
	limit := firstLate
	if d.pieceTime > 0 {
		limit = max(minLate, lateFactor*d.pieceTime) + d.pause
	}
	return d.now().Sub(c.moved) > limit || d.now().Sub(c.since) > slowFactor*limit
}

// isMissing reports whether i is the index of a piece that this machine lacks. The caller must hold mu.
func (d *Division) isMissing(i int) bool { return i >= 0 && i < len(d.have) && !d.have[i] }
