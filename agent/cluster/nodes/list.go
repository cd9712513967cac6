package nodes

import (
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/net/meter"
	"redflag/internal/net/sockets"
	"redflag/regions"
)

const (
	// fullLoad is the load, in percent of a node's poll budget, from which on the node
	// lengthens the poll intervals of its agents.
	fullLoad = 100
	// leaveOneIn limits how many agents leave an overloaded node: at each poll one in
	// this many chooses again. They must not all move to the same node.
	leaveOneIn = 8
	// A node counts as near as the nearest one if its round trip is at most this factor
	// longer, plus a little for noise.
	nearFactor = 1.5
	nearNoise  = 5 * time.Millisecond
)

// List ranks the nodes: first those in the agent's region, then by round trip. Nodes that
// are cut off from their cluster follow, and nodes that have failed recently are last.
// The agent stays with its node while no other is clearly nearer. Among equally near nodes
// it makes its first choice by the power of two choices (Mitzenmacher, 2001): it draws two
// and takes the one with less load. List is safe for concurrent use.
type List struct {
	Sockets sockets.Network // optional; it must be set before Dialer is called
	Meter   *meter.Meter    // optional, likewise

	region     string
	configured []string // host:port from the configuration
	rtt        regions.RTT
	now        func() time.Time

	mu       sync.Mutex
	polled   []api.NodeAddr
	breakers map[string]*breaker // by address
	// preferred is the ID of the node to stay with. It is empty when the agent leaves an
	// overloaded node.
	preferred string
	used      api.NodeAddr // the node that answered last
}

// NewList returns the list for an agent in region. It starts with the addresses
// (host:port) from the configuration, and with the nodes that the last poll listed.
func NewList(region string, configured []string, polled []api.NodeAddr) *List {
	return &List{region: region, configured: configured, polled: polled, now: time.Now, breakers: map[string]*breaker{}}
}

// Ranked returns all nodes, the best one first.
func (l *List) Ranked() []api.NodeAddr {
	l.mu.Lock()
	defer l.mu.Unlock()
	rtt := l.distancesLocked()
	ranked := regions.Rank(l.allLocked(), l.region, rtt)
	slices.SortStableFunc(ranked, func(a, b api.NodeAddr) int { return l.penaltyLocked(a) - l.penaltyLocked(b) })
	best := 0
	for best < len(ranked) && l.penaltyLocked(ranked[best]) == min(l.penaltyLocked(ranked[0]), penaltyCutOff) &&
		l.equallyNear(ranked[0], ranked[best], rtt) {
		best++
	}
	if best > 1 {
		i := l.pickLocked(ranked[:best])
		chosen := ranked[i]
		copy(ranked[1:i+1], ranked[:i])
		ranked[0] = chosen
	}
	return ranked
}

// healthy returns the node with this ID, and whether it is known and has not failed
// recently.
func (l *List) healthy(id string) (api.NodeAddr, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range l.allLocked() {
		if n.ID == id {
			return n, l.penaltyLocked(n) == penaltyNone
		}
	}
	return api.NodeAddr{}, false
}

// allLocked returns the nodes from polls and from the configuration.
func (l *List) allLocked() []api.NodeAddr {
	all := slices.Clone(l.polled)
	for _, addr := range l.configured {
		if !slices.ContainsFunc(all, func(n api.NodeAddr) bool { return n.Addr == addr }) {
			// Before the first poll only the address is known.
			all = append(all, api.NodeAddr{ID: addr, Addr: addr})
		}
	}
	return all
}

// distancesLocked returns the measured round trips. For other nodes it returns the round
// trip as measured by the node that listed them.
func (l *List) distancesLocked() map[string]time.Duration {
	out := map[string]time.Duration{}
	for _, n := range l.polled {
		if n.RTT > 0 {
			out[n.ID] = time.Duration(n.RTT)
		}
	}
	maps.Copy(out, l.rtt.Snapshot())
	return out
}

// equallyNear reports whether b is about as near as the best node a.
func (l *List) equallyNear(a, b api.NodeAddr, rtt map[string]time.Duration) bool {
	if (a.Region == l.region) != (b.Region == l.region) {
		return false
	}
	da, knownA := rtt[a.ID]
	db, knownB := rtt[b.ID]
	return !knownA || !knownB || db <= time.Duration(nearFactor*float64(da))+nearNoise
}

// pickLocked returns the index of the node to use among equally near ones.
func (l *List) pickLocked(equals []api.NodeAddr) int {
	if i := slices.IndexFunc(equals, func(n api.NodeAddr) bool { return n.ID == l.preferred }); i >= 0 {
		return i
	}
	a := rand.IntN(len(equals))
	b := rand.IntN(len(equals) - 1)
	if b >= a {
		b++
	}
	if equals[b].Load < equals[a].Load {
		return b
	}
	return a
}

// Update replaces the nodes from earlier polls, and reports whether the list has changed.
// It ignores an empty list, so that a faulty node cannot remove all nodes.
func (l *List) Update(nodes []api.NodeAddr) bool {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n api.NodeAddr) bool {
		return !api.ValidID(n.ID) || CheckAddr(n.Addr) != nil
	})
	nodes = nodes[:min(len(nodes), maxNodes)]
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(nodes) == 0 {
		return false
	}
	changed := !sameNodes(nodes, l.polled)
	l.polled = nodes
	l.leaveOverloadedLocked()
	l.pruneLocked()
	return changed
}

// leaveOverloadedLocked makes some agents of an overloaded node choose again.
func (l *List) leaveOverloadedLocked() {
	for _, n := range l.polled {
		if n.ID == l.preferred && n.Load >= fullLoad && rand.IntN(leaveOneIn) == 0 {
			l.preferred = ""
		}
	}
}

// FromPolls returns the nodes that the last poll listed.
func (l *List) FromPolls() []api.NodeAddr {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.polled)
}

// CheckAddr returns an error unless addr has the form host:port.
func CheckAddr(addr string) error {
	host, _, err := net.SplitHostPort(addr)
	if err == nil && host == "" {
		err = &net.AddrError{Err: "missing host", Addr: addr}
	}
	return err
}

// sameNodes compares two lists without their order, load and round trips, which change
// from poll to poll.
func sameNodes(a, b []api.NodeAddr) bool {
	if len(a) != len(b) {
		return false
	}
	for _, n := range a {
		if !slices.ContainsFunc(b, func(m api.NodeAddr) bool {
			return n.ID == m.ID && n.Region == m.Region && n.Addr == m.Addr
		}) {
			return false
		}
	}
	return true
}
