package memnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// Sizes in bytes, as Linux sends them over IPv4 and Ethernet.
const (
	header      = 52 // IP, and TCP with timestamps
	synPacket   = 60
	resetPacket = 40
	segment     = 1448
)

// giveUp is how long it takes one end to notice that the other has closed a connection while the link was cut.
const giveUp = 15 * time.Minute

// link is a connection with its two ends; the first has opened it. Net.mu protects all fields.
type link struct {
	net        *Net
	ends       [2]*conn
	lastPacket time.Time
	forgotten  bool // by the router of the first end
	lost       bool // a packet, on a link that was cut

	lastSender *conn
	lastWrite  time.Time
}

func (l *link) count(u Usage) {
	if l.ends[0].host == l.ends[1].host {
		return
	}
	for _, c := range l.ends {
		c.host.usage.Bytes += u.Bytes
		c.host.usage.Connections += u.Connections
		c.host.usage.Messages += u.Messages
	}
}

// delay returns the time that a packet takes from one end to the other.
func (l *link) delay() time.Duration {
	if l.ends[0].host == l.ends[1].host {
		return 0
	}
	return l.ends[0].host.delay + l.ends[1].host.delay
}

// loses reports whether the next packet gets lost, which breaks the connection.
func (l *link) loses() bool {
	cut := separated(l.ends[0].host, l.ends[1].host)
	if cut {
		l.lost, l.forgotten = true, true
	}
	return cut
}

// idle catches up with the time since the last packet: keep-alives were sent, or the router has forgotten
// the connection. The end that probes more often keeps the other from probing.
func (l *link) idle() {
	if l.forgotten {
		return
	}
	every, silence := l.ends[0].keepAlive, time.Since(l.lastPacket)
	if other := l.ends[1].keepAlive; other > 0 && (every == 0 || other < every) {
		every = other
	}
	forgets := l.ends[0].host.forgets
	if l.forgotten = forgets > 0 && silence > forgets && (every == 0 || every > forgets); !l.forgotten && every > 0 {
		probes := int64(silence / every)
		l.count(Usage{Bytes: probes * 2 * header})
		l.lastPacket = l.lastPacket.Add(time.Duration(probes) * every)
	}
}

// conn is one end of a link. Writes never block.
type conn struct {
	link      *link
	host      *Host
	addr      net.Addr
	keepAlive time.Duration // 0 for none
	changed   *sync.Cond

	unread   bytes.Buffer
	flying   int   // how many bytes at the end of unread have not arrived yet
	ended    error // what Read returns after the unread bytes
	closed   bool
	deadline time.Time
	wake     *time.Timer
}

func (c *conn) peer() *conn {
	if c == c.link.ends[0] {
		return c.link.ends[1]
	}
	return c.link.ends[0]
}

func (c *conn) end(err error) {
	c.ended = err
	c.changed.Broadcast()
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for {
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case !c.deadline.IsZero() && !time.Now().Before(c.deadline):
			return 0, os.ErrDeadlineExceeded
		case c.unread.Len() > c.flying:
			return c.unread.Read(p[:min(len(p), c.unread.Len()-c.flying)])
		case c.ended != nil && c.flying == 0:
			return 0, c.ended
		}
		c.changed.Wait()
	}
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	if c.closed {
		return 0, net.ErrClosed
	}
	l, peer, now := c.link, c.peer(), time.Now()
	if l.idle(); l.loses() {
		return len(p), nil
	}
	segments := int64(len(p)+segment-1) / segment
	sent := Usage{Bytes: int64(len(p)) + segments*header}
	if l.forgotten || peer.closed {
		sent.Bytes += resetPacket
		l.count(sent)
		if !l.forgotten || c == l.ends[0] {
			c.end(&net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET})
		}
		return len(p), nil
	}
	sent.Bytes += (segments + 1) / 2 * header // every second segment is acknowledged, and the last one
	if now.Equal(l.lastWrite) {
		sent.Bytes -= header // the last acknowledgement of the write before rides on this one, or waits for it
	}
	if l.lastSender != c || !now.Equal(l.lastWrite) {
		sent.Messages = 1
	}
	l.count(sent)
	l.lastSender, l.lastWrite, l.lastPacket = c, now, now
	peer.unread.Write(p)
	if n, delay := len(p), l.delay(); delay > 0 {
		peer.flying += n
		time.AfterFunc(delay, func() {
			c.changed.L.Lock()
			defer c.changed.L.Unlock()
			peer.flying -= n
			peer.changed.Broadcast()
		})
	}
	peer.changed.Broadcast()
	return len(p), nil
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	c.close()
	return nil
}

func (c *conn) close() {
	if c.closed {
		return
	}
	l := c.link
	if l.idle(); !l.loses() {
		l.count(Usage{Bytes: 2 * header})
	}
	delete(l.net.open, l)
	c.closed, c.keepAlive, c.peer().keepAlive = true, 0, 0
	c.setDeadline(time.Time{})
	if !l.forgotten {
		c.peer().end(io.EOF)
	} else if l.lost {
		time.AfterFunc(giveUp, func() {
			c.changed.L.Lock()
			defer c.changed.L.Unlock()
			c.peer().end(&net.OpError{Op: "read", Net: "tcp", Err: syscall.ETIMEDOUT})
		})
	}
}

// SetKeepAliveConfig is that of net.TCPConn.
func (c *conn) SetKeepAliveConfig(cfg net.KeepAliveConfig) error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	c.link.idle()
	c.keepAlive = probeInterval(-1, cfg)
	return nil
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	c.setDeadline(t)
	return nil
}

func (c *conn) setDeadline(t time.Time) {
	if c.wake != nil {
		c.wake.Stop()
	}
	if c.deadline = t; t.After(time.Now()) && !c.closed {
		c.wake = time.AfterFunc(time.Until(t), func() {
			c.changed.L.Lock()
			defer c.changed.L.Unlock()
			c.changed.Broadcast()
		})
	}
	c.changed.Broadcast()
}

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(time.Time) error { return nil }

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.addr }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.peer().addr }
