package meter

import (
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"

	"redflag/internal/net/sockets"
)

const (
	// headerV4 and headerV6 are the bytes of the IP and TCP headers of a packet, with timestamps.
	headerV4 = 52
	headerV6 = 72
	// segment is the usual number of bytes in a full packet.
	segment = 1448
	// closing is the number of packets in each direction after the last look at a connection.
	closing = 1
)

// ends identifies a TCP connection through all layers that wrap it.
type ends struct{ local, remote netip.AddrPort }

func endsOf(c net.Conn) ends {
	local, _ := c.LocalAddr().(*net.TCPAddr)
	remote, _ := c.RemoteAddr().(*net.TCPAddr)
	return ends{local.AddrPort(), remote.AddrPort()}
}

// usage is what a connection has carried in each direction, without headers.
type usage struct{ bytes, packets [2]int64 }

// conn is a connection that a Meter counts.
type conn struct {
	net.Conn
	meter   *Meter
	ends    ends
	polls   bool // it was opened for Polls
	relayed bool // it leads to a proxy

	bytes  [2]atomic.Int64 // read and written
	writes atomic.Int64
	inside atomic.Bool

	// Meter.mu guards these.
	purpose Purpose
	exempt  bool // it stays inside the site, whatever the networks are
	closed  bool
	booked  [2]int64
	timing  sockets.Timing // at the last call of Meter.Delay
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.count(Down, n)
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.count(Up, n)
	c.writes.Add(1)
	return n, err
}

func (c *conn) count(way, bytes int) {
	if c.bytes[way].Add(int64(bytes)); !c.inside.Load() {
		c.meter.passed(int64(bytes))
	}
	if !c.polls {
		c.meter.traffic.Notify()
	}
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.meter.change(func() {
		if !c.closed {
			c.closed = true
			c.meter.collect(c)
			delete(c.meter.open, c.ends)
		}
	})
	return c.Conn.Close()
}

// carried returns the bytes of all packets so far, in each direction.
func (c *conn) carried() (bytes [2]int64) {
	u, ok := measure(c)
	if !ok {
		u = c.estimate()
	}
	header := int64(headerV4)
	if c.ends.remote.Addr().Unmap().Is6() {
		header = headerV6
	}
	for way := range bytes {
		// Kernels before 4.19 do not count what they have sent, and every kernel sends the rest after Close.
		bytes[way] = max(u.bytes[way], c.bytes[way].Load()) + u.packets[way]*header
		if c.closed {
			bytes[way] += closing * header
		}
	}
	return bytes
}

// estimate stands in for a kernel that counts no packets. Every second full packet is acknowledged, and each
// write is a request with an answer.
func (c *conn) estimate() (u usage) {
	down, up, writes := c.bytes[Down].Load()/segment, c.bytes[Up].Load()/segment, c.writes.Load()
	u.packets[Down] = 1 + max(down+up/2, writes)
	u.packets[Up] = 2 + max(up+down/2, 2*writes)
	return u
}

// SyscallConn implements syscall.Conn.
func (c *conn) SyscallConn() (syscall.RawConn, error) {
	if s, ok := c.Conn.(syscall.Conn); ok {
		return s.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// SetKeepAliveConfig is that of net.TCPConn.
func (c *conn) SetKeepAliveConfig(cfg net.KeepAliveConfig) error {
	sockets.KeepAlive(c.Conn, cfg)
	return nil
}

// SetWriteBuffer is that of net.TCPConn.
func (c *conn) SetWriteBuffer(bytes int) error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.SetWriteBuffer(bytes)
	}
	return errors.ErrUnsupported
}
