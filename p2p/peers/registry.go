package peers

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"redflag/api"
)

const (
	// maxEntries is the maximum number of peers in the registry. When it is full, arbitrary entries are removed.
	maxEntries = 1 << 14
	// A peer's first ban lasts firstBan, and each further ban twice as long, up to longestBan. So a peer that sent
	// bad data by accident can soon share again, and a malicious peer can corrupt only a few pieces.
	firstBan   = time.Minute
	longestBan = 24 * time.Hour
)

// Registry maps synthetic addresses to peers. It is safe for concurrent use, and takes no other lock while it holds
// its own.
type Registry struct {
	mu      sync.Mutex
	entries map[string]*entry // by synthetic address; each peer is listed under its first and its current address
	ban     time.Duration     // firstBan, or less in a test
}

type entry struct {
	id      string
	dial    string   // host:port; empty for a peer that has only connected to this machine
	local   []string // addresses within this machine's site, to try first
	reached string   // the address of the last connection to the peer
	peer    Peer     // as its certificate says; zero before the first connection
	near    bool     // in this machine's site, according to the tracker
	refused time.Time

	addr        Address   // the present synthetic address
	bans        int       // how often the peer was banned
	bannedUntil time.Time // zero unless the library has banned addr
}

// NewRegistry returns an empty registry.
func NewRegistry() *Registry { return &Registry{entries: make(map[string]*entry), ban: firstBan} }

// SetFirstBan sets how long a peer's first ban lasts, so that a test need not wait.
func (r *Registry) SetFirstBan(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ban = d
}

func (r *Registry) entry(id string) *entry {
	key := AddressOf(id).String()
	if e := r.entries[key]; e != nil {
		return e
	}
	for k := range r.entries {
		if len(r.entries) < maxEntries {
			break
		}
		delete(r.entries, k)
	}
	e := &entry{id: id, addr: AddressOf(id)}
	r.entries[key] = e
	return e
}

// Address returns the synthetic address of a peer. The BitTorrent library never forgets a banned address, so a peer
// gets a new one when its ban has ended.
func (r *Registry) Address(id string) Address {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entry(id)
	if !e.bannedUntil.IsZero() && !time.Now().Before(e.bannedUntil) {
		if e.addr != AddressOf(id) {
			delete(r.entries, e.addr.String())
		}
		e.addr = AddressOf(id + "\x00" + strconv.Itoa(e.bans))
		e.bannedUntil = time.Time{}
	}
	r.entries[e.addr.String()] = e
	return e.addr
}

// Banned reports whether a peer is banned at present.
func (r *Registry) Banned(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entries[AddressOf(id).String()]
	return e != nil && time.Now().Before(e.bannedUntil)
}

// AddListed records the address at which a tracker says that a peer listens.
func (r *Registry) AddListed(p api.SwarmPeer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entry(p.ID)
	e.dial = p.Addr
	e.near = p.SameSite
	e.local = nil
	if p.SameSite {
		e.local = p.Local[:min(len(p.Local), api.MaxLocal)]
	}
}

// SameSite reports whether the tracker says that a peer is in this machine's
// site. known is false if no tracker has listed the peer.
func (r *Registry) SameSite(id string) (near, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entries[AddressOf(id).String()]
	if e == nil || e.dial == "" {
		return false, false
	}
	return e.near, true
}

// ListedAt reports whether the IP address of addr is one that a tracker has listed for the peer. A loopback address
// always matches.
func (r *Registry) ListedAt(id string, addr net.Addr) bool {
	from, _ := netip.ParseAddrPort(addr.String())
	_, listed := r.DialTargets(AddressOf(id).String())
	return from.Addr().IsLoopback() || slices.ContainsFunc(listed, func(at string) bool {
		to, _ := netip.ParseAddrPort(at)
		return to.Addr().Unmap() == from.Addr().Unmap()
	})
}

// Admit records the identity from a peer's certificate, and reports whether the
// peer may connect.
func (r *Registry) Admit(p Peer) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entry(p.ID)
	e.peer = p
	return time.Now().After(e.refused)
}

// Refuse makes Admit return false for a peer until d has passed.
func (r *Registry) Refuse(id string, d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.entry(id).refused = time.Now().Add(d)
}

// DialTargets returns the ID and the real addresses of the peer behind a synthetic address, in the order in which to
// try them. It returns no addresses if it is not known where the peer listens.
func (r *Registry) DialTargets(addr string) (id string, at []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entries[addr]
	if e == nil || e.dial == "" {
		return "", nil
	}
	for _, a := range append(slices.Clone(e.local), e.dial) {
		switch {
		case slices.Contains(at, a):
		case a == e.reached:
			at = slices.Insert(at, 0, a)
		default:
			at = append(at, a)
		}
	}
	return e.id, at
}

// SetReached records the real address at which the peer with the synthetic address addr was reached, so that it is
// tried first next time.
func (r *Registry) SetReached(addr, at string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e := r.entries[addr]; e != nil {
		e.reached = at
	}
}

// Identity returns the certified identity of the peer behind a synthetic address.
func (r *Registry) Identity(addr string) (Peer, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entries[addr]
	if e == nil || e.peer.ID == "" {
		return Peer{}, false
	}
	return e.peer, true
}

// MarkBanned records that the BitTorrent library has banned an address. It returns the peer's ID and how long the
// ban lasts, or zero if the ban is not new.
func (r *Registry) MarkBanned(addr string) (id string, lasts time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.entries[addr]
	if e == nil || e.addr.String() != addr || !e.bannedUntil.IsZero() {
		return "", 0
	}
	lasts = min(r.ban<<min(e.bans, 16), longestBan)
	e.bans = e.bans + 1
	e.bannedUntil = time.Now().Add(lasts)
	return e.id, lasts
}
