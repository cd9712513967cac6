package mesh

import (
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"redflag/trust/pki"
)

// Connections between nodes stay silent for long. Go's keep-alives would cost 18 MB a month for each, so the node
// that has opened one sends them rarely, and more often only where a router was found to forget connections.
const (
	rareKeepAlive  = 2 * time.Minute
	oftenKeepAlive = 25 * time.Second
	// acceptedKeepAlive only frees the connections of nodes that are gone.
	acceptedKeepAlive = 30 * time.Minute
	// A connection is dead when keepAliveTries in a row, keepAlivePause apart, get no answer.
	keepAliveTries = 4
	keepAlivePause = 5 * time.Second
	// forgetfulFor is how long new connections to an address get oftenKeepAlive. After that they still get it
	// while one of them is open: keep-alives hide whether the router still forgets.
	forgetfulFor = 24 * time.Hour
)

func keepAliveAfter(idle time.Duration) net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: idle, Interval: keepAlivePause, Count: keepAliveTries}
}

// keepAlives chooses the keep-alives of the connections that this node opens.
type keepAlives struct {
	nonVoter atomic.Pointer[func(id string) bool]

	mu        sync.Mutex
	forgetful map[string]time.Time // until when, by address
	guarded   map[*dialedConn]bool // the open connections that got oftenKeepAlive for that reason
}

// SpareLinks says which nodes must not vote. Raft's connections between the others
// always get frequent keep-alives, because an election must not meet a dead one.
func (m *Port) SpareLinks(nonVoter func(id string) bool) { m.keepAlives.nonVoter.Store(&nonVoter) }

// choose returns the silence after which a new connection to a node sends a keep-alive.
func (k *keepAlives) choose(conn *tls.Conn, wire *dialedConn, proto string) time.Duration {
	if proto == pki.ALPNRaft {
		there, _ := pki.IdentityOf(conn.ConnectionState())
		if nonVoter := k.nonVoter.Load(); nonVoter == nil || !(*nonVoter)(there.ID) {
			return oftenKeepAlive
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	forgets := time.Now().Before(k.forgetful[wire.addr])
	for other := range k.guarded {
		forgets = forgets || other.addr == wire.addr
	}
	if !forgets {
		return rareKeepAlive
	}
	if k.guarded == nil {
		k.guarded = map[*dialedConn]bool{}
	}
	k.guarded[wire] = true
	return oftenKeepAlive
}

// broke notes that a connection has ended after a silence. A router that forgets ends it no later than at
// the first keep-alive. A link that fails ends connections after any silence, mostly a longer one.
func (k *keepAlives) broke(addr string, silence time.Duration, err error) {
	lost := errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.ETIMEDOUT)
	if !lost || silence <= oftenKeepAlive || silence >= 2*rareKeepAlive {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.forgetful, func(_ string, until time.Time) bool { return time.Now().After(until) })
	if k.forgetful == nil {
		k.forgetful = map[string]time.Time{}
	}
	k.forgetful[addr] = time.Now().Add(forgetfulFor)
}

// dialedConn tells keepAlives how a connection has ended.
type dialedConn struct {
	*liveConn
	of    *keepAlives
	addr  string
	heard time.Time // used by the reader only
}

// Read implements net.Conn.
func (c *dialedConn) Read(p []byte) (int, error) {
	n, err := c.liveConn.Read(p)
	if err != nil {
		c.of.broke(c.addr, time.Since(c.heard), err)
	} else {
		c.heard = time.Now()
	}
	return n, err
}

// Close implements net.Conn.
func (c *dialedConn) Close() error {
	c.of.mu.Lock()
	delete(c.of.guarded, c)
	c.of.mu.Unlock()
	return c.liveConn.Close()
}
