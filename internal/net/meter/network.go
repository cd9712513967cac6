package meter

import (
	"context"
	"net"

	"redflag/internal/net/sockets"
)

// Network returns sockets whose TCP connections count for a purpose.
func (m *Meter) Network(p Purpose) sockets.Network {
	if m == nil {
		return nil
	}
	return network{m, p}
}

type network struct {
	meter   *Meter
	purpose Purpose
}

// Dial implements sockets.Network.
func (n network) Dial(ctx context.Context, d *net.Dialer, kind, addr string) (net.Conn, error) {
	raw, err := sockets.Dial(ctx, n.meter.base, d, kind, addr)
	if err != nil {
		return nil, err
	}
	return n.track(raw, isProxy(addr)), nil
}

// Listen implements sockets.Network.
func (n network) Listen(ctx context.Context, lc *net.ListenConfig, kind, addr string) (net.Listener, error) {
	ln, err := sockets.Listen(ctx, n.meter.base, lc, kind, addr)
	if err != nil {
		return nil, err
	}
	return listener{ln, n}, nil
}

// track begins to count a connection. One that is relayed leaves the site wherever the relay is.
func (n network) track(raw net.Conn, relayed bool) net.Conn {
	m := n.meter
	c := &conn{Conn: raw, meter: m, ends: endsOf(raw), polls: n.purpose == Polls, relayed: relayed, purpose: n.purpose}
	if !c.ends.remote.IsValid() {
		return raw
	}
	c.exempt = !relayed && m.inside(raw.RemoteAddr())
	m.change(func() { m.open[c.ends] = c; m.place(c) })
	return c
}

type listener struct {
	net.Listener
	network network
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.network.track(raw, false), nil
}
