package ratelimit

import (
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"redflag/api"
)

// Conn is a connection that counts its bytes and holds the caps that Limit sets.
// The caps apply to bytes on the wire: with the headers of segments, and with
// acknowledgements in the other direction. Conn is safe for one reader and one
// writer at the same time, and for any number of calls of Close and the
// deadlines.
type Conn struct {
	net.Conn

	read, written   atomic.Int64
	readBy, writeBy atomic.Pointer[[]*Bucket]

	closed       chan struct{}
	closeOnce    sync.Once
	readTimeout  *deadline
	writeTimeout *deadline

	readMu sync.Mutex
	owed   float64 // bytes on the wire that were read and not charged yet; needs readMu
	window window  // needs readMu
}

// NewConn wraps c. The connection is unlimited until Limit is called.
func NewConn(c net.Conn) *Conn {
	return &Conn{
		Conn:         c,
		closed:       make(chan struct{}),
		readTimeout:  newDeadline(),
		writeTimeout: newDeadline(),
	}
}

// Limit charges all further reads and writes to every bucket of the lists: a byte
// passes when all buckets admit it. It replaces earlier lists and may be called
// at any time.
func (c *Conn) Limit(read, write []*Bucket) {
	c.readBy.Store(&read)
	c.writeBy.Store(&write)
}

// Bytes returns the number of bytes read and written so far.
func (c *Conn) Bytes() (read, written int64) { return c.read.Load(), c.written.Load() }

// Read implements net.Conn. The bytes of one call are charged before the next
// one, because only then their number is known, and because a deadline that
// passes while waiting must not lose data.
func (c *Conn) Read(p []byte) (int, error) {
	c.readMu.Lock()
	defer c.readMu.Unlock()
	chain := load(&c.readBy)
	due := int(c.owed)
	if err := c.wait(chain, due, c.readTimeout, "read"); err != nil {
		return 0, err
	}
	c.owed -= float64(due)
	c.window.follow(c.Conn, narrowest(chain), c.read.Load())
	if size := quantum(chain); len(p) > size {
		p = p[:size]
	}
	n, err := c.Conn.Read(p)
	c.read.Add(int64(n))
	if len(chain) > 0 {
		// A read may end within a segment.
		c.owed += float64(n) * (segmentPayload + segmentHeaders) / segmentPayload
	}
	for _, b := range load(&c.writeBy) {
		b.owe(acksFor(n))
	}
	return n, err
}

// Write implements net.Conn. It waits for the caps before each part.
func (c *Conn) Write(p []byte) (int, error) {
	done := 0
	for {
		chain := load(&c.writeBy)
		part := p[done:]
		if size := quantum(chain); len(part) > size {
			part = part[:size]
		}
		if err := c.wait(chain, onWire(len(part)), c.writeTimeout, "write"); err != nil {
			return done, err
		}
		n, err := c.Conn.Write(part)
		c.written.Add(int64(n))
		for _, b := range load(&c.readBy) {
			b.owe(acksFor(n))
		}
		done += n
		if err != nil || done == len(p) {
			return done, err
		}
	}
}

// wait blocks until every bucket admits n bytes, the connection is closed or the
// deadline passes.
func (c *Conn) wait(chain []*Bucket, n int, timeout *deadline, op string) error {
	for _, b := range chain {
		if b.wait(n, c.closed, timeout.wait()) {
			continue
		}
		cause := os.ErrDeadlineExceeded
		select {
		case <-c.closed:
			cause = net.ErrClosed
		default:
		}
		return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: cause}
	}
	return nil
}

// Close closes the connection and ends all waiting calls.
func (c *Conn) Close() error {
	c.closeOnce.Do(func() {
		close(c.closed)
		c.readTimeout.set(time.Time{})
		c.writeTimeout.set(time.Time{})
	})
	return c.Conn.Close()
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	c.readTimeout.set(t)
	c.writeTimeout.set(t)
	return c.Conn.SetDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.readTimeout.set(t)
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.writeTimeout.set(t)
	return c.Conn.SetWriteDeadline(t)
}

func load(p *atomic.Pointer[[]*Bucket]) []*Bucket {
	if chain := p.Load(); chain != nil {
		return *chain
	}
	return nil
}

// quantum returns how many bytes may be charged at once: the least quantum of the
// buckets, and no bound without caps.
func quantum(chain []*Bucket) int {
	size := int(^uint(0) >> 1)
	for _, b := range chain {
		if !b.unlimited() {
			size = min(size, b.quantum())
		}
	}
	return size
}

// narrowest returns the lowest cap.
func narrowest(chain []*Bucket) (r api.Rate) {
	for _, b := range chain {
		r = r.Lower(b.Rate())
	}
	return r
}
