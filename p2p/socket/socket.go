package socket

import (
	"net"
	"sync"
	"syscall"

	"redflag/ratelimit"
)

const (
	// tlsHeader is the size of the header of a TLS record, in bytes: type,
	// version (2), length (2); RFC 8446, section 5.1.
	tlsHeader = 5
	// tlsHandshake is the type of the first record of every session.
	tlsHandshake = 22
	// minWait is the smallest number of missing bytes for which the socket's low-water mark is raised. Raising and
	// resetting the mark costs as much as two extra wake-ups.
	minWait = 4 << 10
)

// sendBuffer is the size of the socket's send buffer on systems where WaitSent cannot query the number of unsent
// bytes.
const sendBuffer = 32 << 10

// Wrap prepares a TCP connection for TLS on top of it. The result counts bytes, can be rate-limited, and wakes its
// reader only when a TLS record is complete.
func Wrap(c net.Conn) *ratelimit.Conn {
	if b, ok := c.(interface{ SetWriteBuffer(bytes int) error }); ok && !tellsUnsent {
		_ = b.SetWriteBuffer(sendBuffer) // without it, transfers are slower but correct
	}
	if s, ok := c.(syscall.Conn); ok {
		c = &recordConn{Conn: c, socket: s, lowWater: 1}
	}
	return ratelimit.NewConn(c)
}

// recordConn is a connection whose reader sleeps until a TLS record is complete.
// A part of a record is useless, and over a slow link a record of 16 KiB arrives
// as a dozen packets, far enough apart to wake the process for each.
type recordConn struct {
	net.Conn
	socket   syscall.Conn
	records  tlsRecords // used by the reader only, like lowWater
	lowWater int        // the present low-water mark of the socket, in bytes

	writeMu  sync.Mutex
	gathered *[]byte // what was written during Gather; nil at other times
}

// SyscallConn implements syscall.Conn.
func (c *recordConn) SyscallConn() (syscall.RawConn, error) { return c.socket.SyscallConn() }

// Read implements net.Conn.
func (c *recordConn) Read(p []byte) (int, error) {
	want := min(c.records.bodyLeft, len(p))
	if want < minWait {
		want = 1
	}
	if want != c.lowWater {
		c.lowWater = want
		setReadLowWater(c.socket, want)
	}
	n, err := c.Conn.Read(p)
	c.records.consume(p[:n])
	return n, err
}

// tlsRecords tracks the TLS records of a stream. It ignores a stream that does
// not begin like TLS.
type tlsRecords struct {
	header      [tlsHeader]byte
	headerBytes int // bytes of the header that have arrived
	bodyLeft    int // bytes of the body that are still to come, 0 to 65535
	started     bool
	notTLS      bool
}

// consume parses the next bytes of the stream, to track how much of the current TLS record is still missing.
func (r *tlsRecords) consume(p []byte) {
	for len(p) > 0 && !r.notTLS {
		if r.bodyLeft > 0 {
			n := min(r.bodyLeft, len(p))
			r.bodyLeft -= n
			p = p[n:]
			continue
		}
		n := copy(r.header[r.headerBytes:], p)
		r.headerBytes += n
		p = p[n:]
		if r.headerBytes < tlsHeader {
			return
		}
		if !r.started && r.header[0] != tlsHandshake {
			r.notTLS = true
			return
		}
		r.started = true
		r.headerBytes = 0
		r.bodyLeft = int(r.header[3])<<8 | int(r.header[4])
	}
}
