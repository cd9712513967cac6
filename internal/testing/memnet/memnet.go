// Package memnet is a network in memory, for tests on the simulated clock of testing/synctest. It counts
// what a router would count on the link of each host: the bytes of IPv4 packets in both directions, with
// TCP's handshakes, acknowledgements and keep-alives. It has no loss except by Host.Cut, and no delay except by
// Host.Delay.
//
// It must never be imported outside of tests.
package memnet

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"redflag/internal/base/backoff"
)

// Net is a set of hosts that can reach each other. The zero value is ready, and safe for concurrent use.
type Net struct {
	mu        sync.Mutex // for the whole network, with its hosts and connections
	listeners map[string]*listener
	open      map[*link]bool
	lastPort  uint16
}

// Host is a machine of a Net. It implements sockets.Network.
type Host struct {
	net     *Net
	ip      netip.Addr
	usage   Usage
	forgets time.Duration
	delay   time.Duration
	cut     bool
	apart   bool
}

// Usage is what has crossed the link of a host.
type Usage struct {
	Bytes       int64
	Connections int64 // attempts in both directions
	// Messages counts each time that one end of a connection begins to send: after the other end, or after a pause.
	// A request with its response is two.
	Messages int64
}

// Sub returns what was used since an earlier Usage.
func (u Usage) Sub(earlier Usage) Usage {
	return Usage{u.Bytes - earlier.Bytes, u.Connections - earlier.Connections, u.Messages - earlier.Messages}
}

// Host adds a host. Give it an address within 127.0.0.0/8, so that code which bypasses the Net reaches
// nobody else.
func (n *Net) Host(ip string) *Host { return &Host{net: n, ip: netip.MustParseAddr(ip)} }

// Usage returns what has crossed the host's link so far.
func (h *Host) Usage() Usage {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	for l := range h.net.open {
		l.idle()
	}
	return h.usage
}

// Forget puts the host behind a NAT router that forgets the connections which the host has opened once they
// were silent for d. The host's next packet is then answered with a reset, and those of the other end get lost.
func (h *Host) Forget(d time.Duration) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.forgets = d
}

// Delay makes each packet to or from the host take d. Opening a connection then takes a round trip.
func (h *Host) Delay(d time.Duration) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.delay = d
}

// Cut cuts the host's link, or restores it. Meanwhile all packets to and from other hosts get lost. A connection
// that has lost one stays broken, as if a router had forgotten it.
func (h *Host) Cut(cut bool) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.cut = cut
}

// Partition moves the host to the far side of a partition, or back. Hosts on different sides are cut from each other.
func (h *Host) Partition(apart bool) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.apart = apart
}

// connectTimeout is how long Linux tries to open a connection.
const connectTimeout = 127 * time.Second

// reach repeats the first packet of a connection to addr for as long as it gets lost.
func (h *Host) reach(ctx context.Context, d *net.Dialer, addr string) error {
	lost := func() bool {
		h.net.mu.Lock()
		defer h.net.mu.Unlock()
		to := h.net.listeners[addr]
		return (to == nil && h.cut) || (to != nil && separated(h, to.host))
	}
	if !lost() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.Timeout, connectTimeout))
	defer cancel()
	for pause := time.Second; backoff.Sleep(ctx, pause); pause *= 2 {
		if !lost() {
			return nil
		}
	}
	return ctx.Err()
}

// separated reports whether packets between two hosts get lost. The caller holds mu.
func separated(a, b *Host) bool { return a != b && (a.cut || b.cut || a.apart != b.apart) }

// addr returns the address that the host means, with a free port for port 0. The caller holds mu.
func (h *Host) addr(network, addr string) (net.Addr, error) {
	if network == "unix" {
		return &net.UnixAddr{Net: network, Name: addr}, nil
	}
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		if at, err = netip.ParseAddrPort(h.ip.String() + addr); err != nil { // such as ":0"
			return nil, err
		}
	}
	if at.Port() == 0 {
		const firstPort, ports = 10000, 50000
		h.net.lastPort = (h.net.lastPort + 1) % ports
		at = netip.AddrPortFrom(at.Addr(), firstPort+h.net.lastPort)
	}
	return net.TCPAddrFromAddrPort(at), nil
}

// Listen implements sockets.Network.
func (h *Host) Listen(_ context.Context, lc *net.ListenConfig, network, addr string) (net.Listener, error) {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	at, err := h.addr(network, addr)
	if err != nil {
		return nil, err
	}
	if n.listeners[at.String()] != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: at, Err: syscall.EADDRINUSE}
	}
	if n.listeners == nil {
		n.listeners, n.open = map[string]*listener{}, map[*link]bool{}
	}
	l := &listener{host: h, addr: at, keepAlive: probeInterval(lc.KeepAlive, lc.KeepAliveConfig), changed: sync.NewCond(&n.mu)}
	n.listeners[at.String()] = l
	return l, nil
}

// Dial implements sockets.Network.
func (h *Host) Dial(ctx context.Context, d *net.Dialer, network, addr string) (net.Conn, error) {
	if err := h.reach(ctx, d, addr); err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	n := h.net
	var trip time.Duration
	defer func() { time.Sleep(trip) }() // without the lock
	n.mu.Lock()
	defer n.mu.Unlock()
	from, err := h.addr("tcp", ":0")
	if err != nil {
		return nil, err
	}
	to := n.listeners[addr]
	if to == nil {
		h.usage.Connections++
		h.usage.Bytes += synPacket + resetPacket
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	l := &link{net: n, lastPacket: time.Now()}
	l.ends[0] = &conn{link: l, host: h, addr: from, keepAlive: probeInterval(d.KeepAlive, d.KeepAliveConfig), changed: sync.NewCond(&n.mu)}
	l.ends[1] = &conn{link: l, host: to.host, addr: to.addr, keepAlive: to.keepAlive, changed: sync.NewCond(&n.mu)}
	l.count(Usage{Bytes: 2*synPacket + header, Connections: 1})
	n.open[l], trip = true, 2*l.delay()
	to.backlog = append(to.backlog, l.ends[1])
	to.changed.Broadcast()
	return l.ends[0], nil
}

// DialContext is Dial without keep-alives, for the http.Transport of a test.
func (h *Host) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	return h.Dial(ctx, &net.Dialer{KeepAlive: -1}, network, addr)
}

// probeInterval returns the time between keep-alives as package net would set it, or 0 for none.
func probeInterval(period time.Duration, cfg net.KeepAliveConfig) time.Duration {
	if cfg.Enable {
		period = max(0, cfg.Idle)
	}
	if period == 0 {
		return 15 * time.Second
	}
	return max(0, period)
}

type listener struct {
	host      *Host
	addr      net.Addr
	keepAlive time.Duration
	changed   *sync.Cond
	backlog   []*conn
	closed    bool
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	for !l.closed && len(l.backlog) == 0 {
		l.changed.Wait()
	}
	if l.closed {
		return nil, net.ErrClosed
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	if !l.closed {
		delete(l.host.net.listeners, l.addr.String())
	}
	for _, c := range l.backlog {
		c.close()
	}
	l.closed, l.backlog = true, nil
	l.changed.Broadcast()
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l.addr }
