package consensus

import (
	"net"
	"slices"
	"sync"
	"time"
)

// progressChunk is the number of bytes that a peer must take within a timeout.
const progressChunk = 32 << 10

// progressConn extends its deadline while the peer takes data. Raft gives each message the same
// time, whether it is a heartbeat or 16 MiB of entries: a node behind a thin link would be sent the
// beginning of the same message for ever.
type progressConn struct {
	net.Conn
	timeout time.Duration

	mu       sync.Mutex
	deadline time.Time // the last one for both directions
}

// SetDeadline implements net.Conn.
func (c *progressConn) SetDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	return c.Conn.SetDeadline(t)
}

// Write implements net.Conn.
func (c *progressConn) Write(p []byte) (written int, err error) {
	for chunk := range slices.Chunk(p, progressChunk) {
		n, err := c.Conn.Write(chunk)
		if written += n; err != nil {
			return written, err
		}
		if n == progressChunk {
			c.extend()
		}
	}
	return written, nil
}

// extend never shortens the deadline, because a snapshot has a long one that includes its restore.
func (c *progressConn) extend() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := time.Now().Add(c.timeout); t.After(c.deadline) {
		_ = c.Conn.SetDeadline(t) // if the connection is closed, the next write says so
	}
}
