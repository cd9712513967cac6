package consensus

import (
	"net"
	"slices"
	"sync"
	"time"
)

// progressChunk is the number of bytes that a peer must accept within one timeout.
const progressChunk = 32 << 10

// progressConn extends its deadline while the peer keeps accepting data. Raft gives every message the same
// timeout, whether it is a heartbeat or 16 MiB of entries, so a node behind a slow link would otherwise
// receive the beginning of the same message over and over.
type progressConn struct {
	net.Conn
	timeout time.Duration

	mu       sync.Mutex
	deadline time.Time // the last deadline that was set for both directions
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

// extend extends the deadline. It never shortens it: a snapshot has a long deadline that covers its restore.
func (c *progressConn) extend() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := time.Now().Add(c.timeout); t.After(c.deadline) {
		_ = c.Conn.SetDeadline(t) // if the connection is closed, the next write fails
	}
}
