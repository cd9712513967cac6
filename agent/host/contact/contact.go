// Package contact finds out whether a machine can still reach a node after a change, and if it cannot, whether
// the machine's own network has stopped working.
//
// It must never take the silence of the nodes alone for a fault of the machine.
package contact

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"redflag/internal/base/backoff"
)

const (
	// probeTimeout limits each probe of the machine's network.
	probeTimeout = 5 * time.Second
	// neighbourTimeout is how long a change waits for a neighbour that may be switched off.
	neighbourTimeout = 2 * time.Second
	// reachTimeout limits one try to reach the nodes. A handshake by satellite takes seconds.
	reachTimeout = 30 * time.Second
)

// Nodes are the nodes of the cluster.
type Nodes interface {
	// Reach reports whether a node accepts a new connection.
	Reach(ctx context.Context) bool
	// FirstHop returns the host:port to which the agent connects: its node, or a proxy.
	FirstHop() string
}

// Neighbours are the other agents of the site.
type Neighbours interface {
	// Witnesses returns the addresses of a few.
	Witnesses(ctx context.Context) []string
	// ReachesNode asks one of them whether it can reach a node now.
	ReachesNode(ctx context.Context, addr string) bool
}

// Probe looks at the network of a machine. All fields are required.
type Probe struct {
	Nodes      Nodes
	Neighbours Neighbours
	Dial       func(ctx context.Context, addr string) (net.Conn, error)
	Lookup     func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Route      func(ctx context.Context, to netip.AddrPort) Route
}

// Network is what has worked before a change.
type Network struct {
	// Hop is the address of Nodes.FirstHop, and Name its name if it has one that resolves.
	Hop        netip.AddrPort `json:"hop,omitzero"`
	Name       string         `json:"name,omitempty"`
	Route      Route          `json:"route,omitzero"`
	Neighbours []string       `json:"neighbours,omitempty"`
}

// Loss is something that no longer works.
type Loss struct {
	What string `json:"what"`
	// Doubtful says that an ordinary outage of the site's link looks the same.
	Doubtful bool `json:"doubtful,omitempty"`
	// Faint says that an ordinary night looks the same, in which the neighbours are switched off.
	Faint bool `json:"faint,omitempty"`
}

// Reach reports whether a node can be reached now.
func (p *Probe) Reach(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	return p.Nodes.Reach(ctx)
}

// Await reports whether a node is reached within a time, with a pause after each try.
func (p *Probe) Await(ctx context.Context, within, pause time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for !p.Reach(ctx) {
		if !backoff.Sleep(ctx, pause) {
			return false
		}
	}
	return true
}

// Look returns what works now.
func (p *Probe) Look(ctx context.Context) (n Network) {
	neighbours := make(chan []string, 1)
	go func() {
		witnesses := p.Neighbours.Witnesses(ctx)
		ctx, cancel := context.WithTimeout(ctx, neighbourTimeout)
		defer cancel()
		neighbours <- filter(ctx, witnesses, p.accepts)
	}()
	host, port, _ := net.SplitHostPort(p.Nodes.FirstHop()) // without an address only neighbours are left to look at
	for _, addr := range p.resolve(ctx, host) {
		n.Hop, _ = netip.ParseAddrPort(net.JoinHostPort(addr.Unmap().String(), port))
		n.Route = p.Route(ctx, n.Hop)
		if n.Route.Device != "" {
			break
		}
	}
	if _, err := netip.ParseAddr(host); err != nil && n.Hop.IsValid() {
		n.Name = host
	}
	n.Neighbours = <-neighbours
	return n
}

// Lost returns what has worked before and no longer does, or nil. It is for a machine that reaches no node.
func (p *Probe) Lost(ctx context.Context, before Network) *Loss {
	if what := before.Route.lostIn(p.Route(ctx, before.Hop)); what != "" {
		return &Loss{What: what}
	}
	if len(filter(ctx, before.Neighbours, p.Neighbours.ReachesNode)) > 0 {
		return &Loss{What: "a neighbour does reach one"}
	}
	if before.Name != "" && len(p.resolve(ctx, before.Name)) == 0 {
		return &Loss{What: "the name " + before.Name + " no longer resolves", Doubtful: !p.accepts(ctx, before.Hop.String())}
	}
	if len(before.Neighbours) > 0 && len(filter(ctx, before.Neighbours, p.answers)) == 0 {
		return &Loss{What: "no neighbour answers any more", Doubtful: true, Faint: before.Route.Gateway}
	}
	return nil
}

func (p *Probe) resolve(ctx context.Context, host string) []netip.Addr {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{addr}
	}
	ctx, cancel := context.WithTimeout(ctx, 3*probeTimeout) // the first name servers may be down
	defer cancel()
	addrs, _ := p.Lookup(ctx, "ip", host)
	return addrs
}

func (p *Probe) accepts(ctx context.Context, addr string) bool { return p.connect(ctx, addr) == nil }

// answers is also true for a machine whose agent does not run.
func (p *Probe) answers(ctx context.Context, addr string) bool {
	err := p.connect(ctx, addr)
	return err == nil || errors.Is(err, syscall.ECONNREFUSED)
}

func (p *Probe) connect(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := p.Dial(ctx, addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

// filter probes all addresses at once, and returns those that pass.
func filter(ctx context.Context, addrs []string, passes func(context.Context, string) bool) (passed []string) {
	var mu sync.Mutex
	var probes sync.WaitGroup
	for _, addr := range addrs {
		probes.Go(func() {
			if passes(ctx, addr) {
				mu.Lock()
				defer mu.Unlock()
				passed = append(passed, addr)
			}
		})
	}
	probes.Wait()
	return passed
}
