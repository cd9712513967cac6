package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"redflag/api"
	"redflag/internal/base/backoff"
)

// resolveTimeout bounds the DNS lookup of a mesh address.
const resolveTimeout = 10 * time.Second

// Config configures a member.
type Config struct {
	// Self describes this node. Other nodes dial its MeshAddr. Alive is ignored.
	Self Member
	// Listener returns authenticated streams from other nodes. Start takes
	// ownership of it, and closes it also on failure.
	Listener net.Listener
	// Dial opens an authenticated stream to the node at a mesh address.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Vouches reports whether there is other evidence that a node lives, so that it needs no ping.
	// It may be nil.
	Vouches func(id string) bool
	// Logger also gets the log lines of memberlist.
	Logger hclog.Logger

	// called, if not nil, is called before the transport reads from another node. An error closes the stream.
	called func() error
}

// Gossip is the membership as this node sees it. It is safe for concurrent use.
type Gossip struct {
	self     string // mesh address
	list     *lazyList
	members  *members
	delegate *delegate
	trips    *trips
	vouching *vouching

	mu     sync.Mutex // serializes SetLoad, Leave and Close
	me     Member
	closed bool
}

// Start starts a member that knows only itself. Join connects it to others.
func Start(cfg Config) (*Gossip, error) { return start(cfg, profile()) }

func start(cfg Config, conf *memberlist.Config) (*Gossip, error) {
	g, err := create(cfg, conf)
	if err != nil {
		_ = cfg.Listener.Close()
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	return g, nil
}

func create(cfg Config, conf *memberlist.Config) (*Gossip, error) {
	if err := api.CheckID("node id", cfg.Self.ID); err != nil {
		return nil, err
	}
	meta, err := encodeMeta(cfg.Self)
	if err != nil {
		return nil, err
	}
	addrs, err := resolve(cfg.Self.MeshAddr)
	if err != nil {
		return nil, err
	}
	measured := &trips{byID: map[string][]time.Duration{}}
	known := newMembers(conf.GossipToTheDeadTime, measured)
	list := &lazyList{conf: conf, configured: make(chan struct{})}
	cfg.called = func() error { _, err := list.get(); return err }
	t := newTransport(cfg, addrs[0], known.route)
	t.vouching.patience = conf.ProbeTimeout * 9 / 10
	known.joined = t.vouching.measureAgain

	conf.Name = cfg.Self.ID
	conf.Transport = t
	conf.BindPort = int(addrs[0].Port())
	self := &delegate{}
	self.meta.Store(&meta)
	conf.Delegate = self
	conf.Ping = measured
	conf.Events = known
	conf.Alive = known
	conf.Logger = adapt(cfg.Logger)
	known.NotifyJoin(&memberlist.Node{Name: cfg.Self.ID, Meta: meta}) // as memberlist does when it starts
	close(list.configured)
	return &Gossip{self: cfg.Self.MeshAddr, list: list, members: known, delegate: self, trips: measured, vouching: &t.vouching, me: cfg.Self}, nil
}

// Join exchanges the membership with the nodes at addrs, and returns how many
// answered. It skips this node's own address. The error is nil if at least one
// node answered.
//
// Nodes that were separated for longer than memberlist remembers dead members do
// not find each other again. So the caller must repeat Join for known nodes that
// Members does not report as alive.
func (g *Gossip) Join(addrs []string) (int, error) {
	var (
		joined int
		errs   []error
	)
	for _, addr := range addrs {
		if addr == g.self {
			continue
		}
		if err := g.joinOne(addr); err != nil {
			errs = append(errs, fmt.Errorf("join %s: %w", addr, err))
			continue
		}
		joined++
	}
	if joined > 0 {
		return joined, nil
	}
	return 0, errors.Join(errs...)
}

func (g *Gossip) joinOne(addr string) error {
	// Resolve here, because memberlist's own resolver sends an ANY query over TCP
	// to the first name server, which few servers answer.
	ips, err := resolve(addr)
	if err != nil {
		return err
	}
	list, err := g.list.get()
	if err != nil {
		return err
	}
	for _, ip := range ips {
		if _, err = list.Join([]string{ip.String()}); err == nil {
			return nil
		}
	}
	if first := errors.Unwrap(err); first != nil {
		return first // the only one of a list, which would print on three lines
	}
	return err
}

// Members returns all known nodes including this one, sorted by ID. A node that
// has died or left stays in the list with Alive false until memberlist forgets
// it.
func (g *Gossip) Members() []Member { return g.members.list() }

// Changes reports each change of Members, except for their round trips, and that a dead one is forgotten.
func (g *Gossip) Changes() *backoff.Signal { return &g.members.changes }

// RoundTrips returns the round trip from this node to each node that it has measured, dead ones included.
func (g *Gossip) RoundTrips() map[string]time.Duration { return g.trips.shortest() }

// Doubt makes this node ping another one for a while, even if Config.Vouches speaks for it.
func (g *Gossip) Doubt(id string) { g.vouching.doubt(id) }

// loadStep is the least change of the load that is announced, in percent.
const loadStep = 5

// SetLoad announces the share of its poll budget that this node uses, in percent.
// Changes below loadStep are not announced.
func (g *Gossip) SetLoad(percent int) error {
	percent = min(max(0, percent), maxLoad)
	g.mu.Lock()
	defer g.mu.Unlock()
	if d := percent - g.me.Load; g.closed || max(d, -d) < loadStep {
		return nil
	}
	now := g.me
	now.Load = percent
	meta, err := encodeMeta(now)
	if err != nil {
		return err
	}
	g.me = now
	g.delegate.meta.Store(&meta)
	list := g.list.running()
	if list == nil {
		g.members.NotifyUpdate(&memberlist.Node{Name: now.ID, Meta: meta})
		return nil
	}
	// The update fails only if no other node has received it within the timeout.
	// A timeout of zero would wait for ever.
	_ = list.UpdateNode(time.Nanosecond)
	return nil
}

// Leave announces that this node leaves, so that the others need not detect it.
// It waits until the announcement is sent, at most timeout. The node stays a
// member until Close.
func (g *Gossip) Leave(timeout time.Duration) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	list := g.list.running()
	if g.closed || list == nil {
		return nil
	}
	if err := list.Leave(max(timeout, time.Millisecond)); err != nil { // zero would wait for ever
		return fmt.Errorf("leave gossip: %w", err)
	}
	return nil
}

// Close stops the member. Other nodes see it as dead, unless it has left before.
// Close may be called again.
func (g *Gossip) Close() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
	if err := g.list.shutdown(); err != nil {
		return fmt.Errorf("close gossip: %w", err)
	}
	return nil
}

// resolve returns the IP addresses of a host:port, at least one.
func resolve(addr string) ([]netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, fmt.Errorf("mesh address: %w", err)
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || number == 0 {
		return nil, fmt.Errorf("mesh address %q has no valid port", addr)
	}
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, fmt.Errorf("resolve mesh address: %w", err)
	}
	out := make([]netip.AddrPort, len(ips))
	for i, ip := range ips {
		out[i] = netip.AddrPortFrom(ip.Unmap(), uint16(number))
	}
	return out, nil
}
