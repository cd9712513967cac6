// Package meter counts the bytes that a process sends over the link of its site, as the site's router would:
// whole IP packets in both directions, and none that stay inside the site. It also tells the delay of that link.
//
// It must never change, delay or refuse the bytes of a connection.
package meter

import (
	"context"
	"math/rand/v2"
	"net"
	"net/http/httptrace"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/net/lan"
	"redflag/internal/net/sockets"
)

// Meter counts the traffic of the connections that its Networks open. It is safe for concurrent use. A nil
// Meter counts nothing.
type Meter struct {
	base   sockets.Network
	inside func(remote net.Addr) bool

	untilSave atomic.Int64  // bytes that may still pass before the counts are saved
	saveNow   chan struct{} // signalled when they have

	traffic backoff.Signal

	mu        sync.Mutex
	networks  []netip.Prefix // see SetNetworks
	open      map[ends]*conn
	reading   api.LinkMeter
	roundTrip time.Duration // the last result of RoundTrip
}

// New returns a Meter for the sockets of base, which may be nil. inside reports whether a host is reached
// without the site's link.
func New(base sockets.Network, inside func(remote net.Addr) bool) *Meter {
	return &Meter{base: base, inside: inside, saveNow: make(chan struct{}, 1), open: map[ends]*conn{}, reading: api.LinkMeter{Epoch: rand.Uint32() | 1}}
}

// Read returns the counts up to now.
func (m *Meter) Read() api.LinkMeter {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.open {
		m.collect(c)
	}
	return m.reading
}

// collect books what a connection has carried since the last call. The caller holds mu.
func (m *Meter) collect(c *conn) {
	for way, bytes := range c.carried() {
		if !c.inside.Load() {
			m.reading.Bytes[c.purpose][way] += max(0, bytes-c.booked[way])
		}
		c.booked[way] = max(bytes, c.booked[way])
	}
}

func (m *Meter) change(f func()) {
	if m != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		f()
	}
}

// Got counts a file that the machine has got, from wherever.
func (m *Meter) Got(size int64) {
	m.change(func() { m.reading.Files += size; m.passed(size) })
}

// CameWhole counts why a file has not come as a delta. Got counts its size.
func (m *Meter) CameWhole(why api.NoDelta) {
	m.change(func() {
		for i, count := range m.reading.NoDelta.All() {
			*count += *why.All()[i]
		}
	})
}

// SetRate records how fast downloads reach the site.
func (m *Meter) SetRate(r api.Rate) { m.change(func() { m.reading.Rate = int64(r) }) }

// Assign gives a new connection its purpose, once its handshake has shown that. of may be any layer of it.
func (m *Meter) Assign(of net.Conn, p Purpose) { m.with(of, func(c *conn) { c.purpose = p }) }

// Exempt stops counting a connection that turns out to stay inside the site, although its address did not say so.
func (m *Meter) Exempt(of net.Conn) {
	m.with(of, func(c *conn) { c.exempt = true; c.inside.Store(true) })
}

func (m *Meter) with(of net.Conn, f func(*conn)) {
	m.change(func() {
		if c := m.open[endsOf(of)]; c != nil {
			f(c)
		}
	})
}

// WithPurpose returns a context whose HTTP requests count for p, if they use a connection for downloads.
func (m *Meter) WithPurpose(ctx context.Context, p Purpose) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		m.with(got.Conn, func(c *conn) {
			if !c.purpose.IsDownload() {
				return
			}
			if got.Reused {
				m.collect(c)
			}
			c.purpose = p
		})
	}})
}

// Traffic reports each read and write of a connection that was not opened for Polls, also inside the site.
func (m *Meter) Traffic() *backoff.Signal {
	if m == nil {
		return nil
	}
	return &m.traffic
}

// Inside reports whether a host is in the local network.
func (m *Meter) Inside(remote net.Addr) bool { return m != nil && m.inside(remote) }

// Crosses reports whether a connection uses the site's link, and so counts. of may be any layer of it.
func (m *Meter) Crosses(of net.Conn) bool {
	crosses := true
	m.with(of, func(c *conn) { crosses = !c.inside.Load() })
	return crosses
}

// SetNetworks names networks that reach each other without the site's link, such as its VLANs. It also applies to
// open connections.
func (m *Meter) SetNetworks(networks []netip.Prefix) {
	m.change(func() {
		if slices.Equal(m.networks, networks) {
			return
		}
		m.networks = networks
		for _, c := range m.open {
			m.collect(c)
			m.place(c)
		}
	})
}

// place decides whether a connection stays inside the site. The caller holds mu.
func (m *Meter) place(c *conn) {
	routed := !c.relayed && lan.Within(m.networks, c.ends.local.Addr()) && lan.Within(m.networks, c.ends.remote.Addr())
	c.inside.Store(c.exempt || routed)
}
