package simtest

import (
	"context"
	"net"
	"slices"
	"time"

	"redflag/internal/net/sockets"
	"redflag/internal/testing/memnet"
)

// port is the network port of a machine. It records the bytes that arrive from outside the site.
type port struct {
	*memnet.Host
	of *Machine
}

// Dial implements sockets.Network.
func (p port) Dial(ctx context.Context, d *net.Dialer, network, addr string) (net.Conn, error) {
	return p.watch(p.Host.Dial(ctx, d, network, addr))
}

// Listen implements sockets.Network.
func (p port) Listen(ctx context.Context, lc *net.ListenConfig, network, addr string) (net.Listener, error) {
	ln, err := p.Host.Listen(ctx, lc, network, addr)
	if err != nil || network == "unix" {
		return ln, err
	}
	return listener{ln, p}, nil
}

func (p port) watch(conn net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	peer, tcp := conn.RemoteAddr().(*net.TCPAddr)
	f := p.of.fleet
	f.mu.Lock()
	defer f.mu.Unlock()
	if !tcp || slices.ContainsFunc(f.Machines, func(m *Machine) bool { return m.Site == p.of.Site && m.ip == peer.IP.String() }) {
		return conn, nil
	}
	return outside{conn, p.of}, nil
}

type listener struct {
	net.Listener
	port port
}

func (l listener) Accept() (net.Conn, error) { return l.port.watch(l.Listener.Accept()) }

// outside is a connection that crosses the link of a site.
type outside struct {
	net.Conn
	to *Machine
}

func (c outside) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.to.note(func(r *Record) { r.Received[time.Now().UTC().Truncate(time.Minute)] += int64(n) })
	return n, err
}

func (c outside) SetKeepAliveConfig(cfg net.KeepAliveConfig) error {
	sockets.KeepAlive(c.Conn, cfg)
	return nil
}
