// Package sockets lets a test run whole nodes and agents on a simulated clock, which stands still while
// anything waits on a socket of the operating system. It also reads the round trips of real sockets, and says how
// time limits follow them.
//
// It must never decide how a connection is made: the caller's Dialer and ListenConfig say that.
package sockets

import (
	"context"
	"net"
)

// Network replaces the sockets of the operating system. Outside of tests it is nil.
type Network interface {
	Dial(ctx context.Context, d *net.Dialer, network, addr string) (net.Conn, error)
	Listen(ctx context.Context, lc *net.ListenConfig, network, addr string) (net.Listener, error)
}

// Dial is d.DialContext on n.
func Dial(ctx context.Context, n Network, d *net.Dialer, network, addr string) (net.Conn, error) {
	if n == nil {
		return d.DialContext(ctx, network, addr)
	}
	return n.Dial(ctx, d, network, addr)
}

// Listen is lc.Listen on n.
func Listen(ctx context.Context, n Network, lc *net.ListenConfig, network, addr string) (net.Listener, error) {
	if n == nil {
		return lc.Listen(ctx, network, addr)
	}
	return n.Listen(ctx, lc, network, addr)
}

// KeepAlive sets the keep-alives of a TCP connection, also beneath TLS to a proxy. It does nothing to other
// connections.
func KeepAlive(c net.Conn, cfg net.KeepAliveConfig) {
	if layer, ok := c.(interface{ NetConn() net.Conn }); ok {
		c = layer.NetConn()
	}
	if tcp, ok := c.(interface {
		SetKeepAliveConfig(net.KeepAliveConfig) error
	}); ok {
		_ = tcp.SetKeepAliveConfig(cfg) // it fails only if the connection is closed
	}
}
