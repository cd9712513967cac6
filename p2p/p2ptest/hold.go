package p2ptest

import (
	"net"
	"sync"
	"sync/atomic"
)

// hold stops the uploads of a machine after a number of bytes. This gives a test an unfinished
// download, however fast or slow the test runs.
type hold struct {
	left     atomic.Int64 // bytes
	released chan struct{}
}

// heldConn is a connection whose writes count against a hold.
type heldConn struct {
	net.Conn
	hold   *hold
	closed chan struct{}
	once   sync.Once
}

// Write implements net.Conn.
func (c *heldConn) Write(p []byte) (int, error) {
	if c.hold.left.Add(-int64(len(p))) < 0 {
		select {
		case <-c.hold.released:
		case <-c.closed:
		}
	}
	return c.Conn.Write(p)
}

// Close implements net.Conn.
func (c *heldConn) Close() error {
	defer c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
