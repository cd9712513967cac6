package mesh

import (
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
)

// liveConns contains the open connections of the port and the keys of their peers.
// Certificates are only checked in the handshake, so the connections of a revoked member
// must be closed.
type liveConns struct {
	mu   sync.Mutex
	open map[*liveConn]string // key ID; empty until the handshake is finished
}

// liveConn removes itself from liveConns when it is closed.
type liveConn struct {
	net.Conn
	of *liveConns

	unread []byte // what Read returns first

	last atomic.Bool
	held []byte // a response that is not sent yet; TLS never calls Write concurrently
}

func (l *liveConns) track(raw net.Conn) *liveConn {
	c := &liveConn{Conn: raw, of: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		l.open = map[*liveConn]string{}
	}
	l.open[c] = ""
	return c
}

// belongsTo records the peer's key.
func (c *liveConn) belongsTo(conn *tls.Conn) {
	keyID := keyIDOf(conn)
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	if _, open := c.of.open[c]; open {
		c.of.open[c] = keyID
	}
}

// SyscallConn implements syscall.Conn. Bandwidth caps and the swarm use it to set the
// sizes of the kernel's buffers.
func (c *liveConn) SyscallConn() (syscall.RawConn, error) {
	s, ok := c.Conn.(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return s.SyscallConn()
}

// Read implements net.Conn.
func (c *liveConn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	if c.unread = c.unread[n:]; len(c.unread) == 0 {
		c.unread = nil
	}
	return n, nil
}

// LastAnswer announces that the connection is closed after the next response. That is
// then sent in one packet with the alert that closes the TLS session.
func (c *liveConn) LastAnswer() { c.last.Store(true) }

// Write implements net.Conn.
func (c *liveConn) Write(p []byte) (int, error) {
	if !c.last.Load() {
		return c.Conn.Write(p)
	}
	if c.held == nil {
		c.held = slices.Clone(p)
		return len(p), nil
	}
	held := c.held
	c.last.Store(false)
	c.held = nil
	n, err := c.Conn.Write(append(held, p...))
	return max(0, n-len(held)), err
}

// Close implements net.Conn.
func (c *liveConn) Close() error {
	c.of.mu.Lock()
	delete(c.of.open, c)
	c.of.mu.Unlock()
	return c.Conn.Close()
}

// cut closes the connections of revoked members, and returns how many there were.
func (l *liveConns) cut(revoked func(keyID string) bool) int {
	l.mu.Lock()
	byKey := map[string][]*liveConn{}
	for c, keyID := range l.open {
		if keyID != "" {
			byKey[keyID] = append(byKey[keyID], c)
		}
	}
	l.mu.Unlock()
	n := 0
	for keyID, conns := range byKey {
		if !revoked(keyID) {
			continue
		}
		for _, c := range conns {
			_ = c.Close()
			n++
		}
	}
	return n
}
