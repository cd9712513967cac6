package gossip

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"redflag/api"
	"redflag/internal/base/backoff"
)

// Member is a node of the cluster.
type Member struct {
	ID       string
	Region   string
	MeshAddr string // host:port
	Version  string
	// Started tells one run of a node from the next: it is the time of its start in Unix milliseconds.
	Started int64
	// API is the host:port of the node's API for operators; empty if other machines cannot
	// reach it, or if the cluster's CA has not signed its certificate.
	API string
	// Load is the share of its poll budget that a node uses, in percent.
	Load  int
	Alive bool
	// Gone is when a node that is not alive left or was declared dead.
	Gone time.Time
	// RTT is the measured round trip from this node; 0 if it is unknown.
	RTT time.Duration
}

// members records the events of memberlist. memberlist calls it with its own lock
// held, so it must not call memberlist.
type members struct {
	forget time.Duration // how long dead members are kept
	trips  *trips
	// joined is optional. It is called for a node that is new, is back or has restarted.
	joined  func(id string)
	changes backoff.Signal

	mu   sync.Mutex
	byID map[string]entry
}

type entry struct {
	Member
	gone time.Time
}

func newMembers(forget time.Duration, trips *trips) *members {
	return &members{forget: forget, trips: trips, byID: map[string]entry{}}
}

// NotifyAlive implements memberlist.AliveDelegate. It refuses a node whose
// description is malformed.
func (m *members) NotifyAlive(n *memberlist.Node) error {
	if !api.ValidID(n.Name) {
		return fmt.Errorf("%w: id", errMeta)
	}
	_, err := decodeMeta(n.Meta)
	return err
}

// NotifyJoin implements memberlist.EventDelegate.
func (m *members) NotifyJoin(n *memberlist.Node) {
	d, err := decodeMeta(n.Meta)
	if err != nil {
		return // NotifyAlive has refused it and logged the error
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if before := m.byID[n.Name]; m.joined != nil && (!before.Alive || before.Started != d.Started) {
		m.joined(n.Name)
	}
	m.byID[n.Name] = entry{Member: Member{
		ID: n.Name, Region: d.Region, MeshAddr: d.MeshAddr, Version: d.Version, API: d.API, Load: d.Load, Started: d.Started, Alive: true,
	}}
	m.changes.Notify()
}

// NotifyUpdate implements memberlist.EventDelegate.
func (m *members) NotifyUpdate(n *memberlist.Node) { m.NotifyJoin(n) }

// NotifyLeave implements memberlist.EventDelegate: n has left or was declared
// dead.
func (m *members) NotifyLeave(n *memberlist.Node) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e, ok := m.byID[n.Name]; ok {
		e.Alive, e.gone = false, time.Now()
		m.byID[n.Name] = e
		m.changes.Notify()
	}
}

// list removes dead members at the age at which memberlist does so without an
// event.
func (m *members) list() []Member {
	far := m.trips.shortest()
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make([]Member, 0, len(m.byID))
	for id, e := range m.byID {
		if !e.Alive && time.Since(e.gone) > m.forget {
			delete(m.byID, id)
			continue
		}
		e.RTT, e.Gone = far[id], e.gone
		out = append(out, e.Member)
	}
	slices.SortFunc(out, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// route returns a member's mesh address instead of the IP address that the member
// resolved from it: the name may resolve to another address elsewhere, and many
// hosts resolve their own name to loopback.
func (m *members) route(a memberlist.Address) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e, ok := m.byID[a.Name]; ok {
		return e.MeshAddr
	}
	return a.Addr
}
