package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"redflag/internal/net/sockets"
	"redflag/internal/wire/rootoffer"
	"redflag/internal/wire/shortpoll"
	"redflag/node/web"
	"redflag/p2p/socket"
	"redflag/trust/pki"
)

const (
	handshakeTimeout = 10 * time.Second
	// Anybody can cause a handshake, and a full one takes about 0.5 ms of CPU time.
	// Above this rate, or the rate of polls if that is higher, new connections are
	// closed at once.
	handshakesPerSecond = 1000
	handshakeBurst      = 2000
	// firstRead is enough bytes for a sealed poll, or for the hello of a resumed session.
	firstRead = 1 << 10
	// idleHandshaker is the idle timeout of a handshake worker.
	idleHandshaker = 5 * time.Second
)

// Port is the port that nodes and agents connect to. Each of its protocols has a
// listener of its own.
type Port struct {
	// Sockets is optional, and must be set before Dial is called.
	Sockets sockets.Network
	// Nodes returns the mesh addresses of all nodes, in a new slice. It must be set before Dial is called.
	Nodes func() []string

	ln         net.Listener
	creds      *pki.Credentials
	log        hclog.Logger
	limiter    *rate.Limiter // of all new connections
	sources    web.Sources   // of those of each address
	protocols  map[string]*protoListener
	live       liveConns
	keepAlives keepAlives
	accepted   chan net.Conn // to idle handshake workers
	wg         sync.WaitGroup

	connections     atomic.Int64 // open HTTP connections
	mostConnections atomic.Int64 // that can stay open between polls
	mostWorking     atomic.Int64 // the same, for agents that are working on a command

	enrolled Enrolled
	ready    chan struct{} // closed once enrolled is set
	sealed   atomic.Pointer[Sealed]
	roots    atomic.Pointer[func(file string) ([]byte, bool)]
}

// Enrolled returns an error unless the member id is enrolled with the key of
// its certificate.
type Enrolled func(ctx context.Context, id pki.Identity, keyID string) error

// New returns a Port that serves once Run is called. Raft and gossip wait until
// Admit has been called.
func New(ln net.Listener, creds *pki.Credentials, log hclog.Logger) *Port {
	m := &Port{
		ln: ln, creds: creds, log: log,
		limiter:   rate.NewLimiter(handshakesPerSecond, handshakeBurst),
		protocols: map[string]*protoListener{}, accepted: make(chan net.Conn), ready: make(chan struct{}),
	}
	for _, p := range []string{pki.ALPNHTTP, pki.ALPNRaft, pki.ALPNGossip, pki.ALPNSwarm} {
		m.protocols[p] = newProtoListener(ln.Addr())
	}
	return m
}

// Admit lets nodes speak Raft and gossip, if enrolled says that they may. Call it
// once, when the replicated state can be read.
func (m *Port) Admit(enrolled Enrolled) {
	m.enrolled = enrolled
	close(m.ready)
}

// OfferRoots shows the roots that lookUp returns to anybody who asks in a handshake; see package rootoffer.
func (m *Port) OfferRoots(lookUp func(file string) ([]byte, bool)) { m.roots.Store(&lookUp) }

func (m *Port) offeredRoot(file string) ([]byte, bool) {
	if lookUp := m.roots.Load(); lookUp != nil {
		return (*lookUp)(file)
	}
	return nil, false
}

// Cut closes the connections of members whose key is revoked, and returns how
// many there were.
func (m *Port) Cut(revoked func(keyID string) bool) int { return m.live.cut(revoked) }

// Expect sets the expected number of polls per second. Each may need a connection of its
// own, so the port admits at least as many.
func (m *Port) Expect(polls int) {
	if limit := rate.Limit(max(handshakesPerSecond, polls)); limit != m.limiter.Limit() {
		m.limiter.SetLimit(limit)
	}
}

// Listener returns the listener for the connections of a protocol.
func (m *Port) Listener(proto string) net.Listener { return m.protocols[proto] }

// Run accepts connections until ctx ends or the listener is closed.
func (m *Port) Run(ctx context.Context) error {
	defer m.wg.Wait()
	defer func() {
		for _, p := range m.protocols {
			_ = p.Close()
		}
	}()
	stop := context.AfterFunc(ctx, func() { _ = m.ln.Close() })
	defer stop()
	conf := m.creds.ServerTLS(pki.ALPNHTTP, pki.ALPNRaft, pki.ALPNGossip, pki.ALPNSwarm)
	small, err := newTickets(m.creds.TicketKey(), m.creds.Authorities)
	if err != nil {
		return err
	}
	small.serve(conf)
	rootoffer.Serve(conf, m.offeredRoot)
	var gather gathering
	for {
		began := time.Now()
		raw, err := m.ln.Accept()
		if err != nil {
			if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return nil
			}
			m.log.Warn("mesh accept failed", "error", err)
			select {
			case <-ctx.Done():
			case <-time.After(50 * time.Millisecond): // probably out of file descriptors
			}
			continue
		}
		time.Sleep(gather.pause(time.Since(began), time.Now()))
		if !m.mayConnect(raw.RemoteAddr()) {
			_ = raw.Close()
			continue
		}
		select {
		case m.accepted <- raw:
		default:
			m.wg.Go(func() { m.handshakes(ctx, raw, conf) })
		}
	}
}

// mayConnect applies the rate of the address first, so that a single address cannot
// use up the rate of all.
func (m *Port) mayConnect(from net.Addr) bool {
	share := web.ShareOf(int(m.limiter.Limit()))
	return m.sources.Allow(web.SourceOf(from.String()), time.Now(), 60*share, web.ShareOf(handshakeBurst)) && m.limiter.Allow()
}

// handshakes is a worker that admits one connection after another. A handshake needs a
// large stack, which a new goroutine would have to grow each time.
func (m *Port) handshakes(ctx context.Context, raw net.Conn, conf *tls.Config) {
	idle := time.NewTimer(idleHandshaker)
	defer idle.Stop()
	first := make([]byte, firstRead)
	for {
		m.admit(ctx, raw, conf, first)
		idle.Reset(idleHandshaker)
		select {
		case raw = <-m.accepted:
		case <-idle.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// admit passes a connection to the listener of its protocol, or answers its sealed poll. first is a buffer.
func (m *Port) admit(ctx context.Context, raw net.Conn, conf *tls.Config, first []byte) {
	tracked := m.live.track(raw)
	timing, _ := sockets.TimingOf(raw)
	// A deadline is cheaper than a context with a timeout, which needs a goroutine and a
	// timer for each handshake.
	_ = tracked.SetDeadline(time.Now().Add(sockets.Patience(handshakeTimeout, timing.Smoothed)))
	stop := context.AfterFunc(ctx, func() { _ = tracked.Close() })
	n, _ := raw.Read(first) // the handshake meets the same error
	if n > 0 && first[0] == shortpoll.SealedMark {
		m.serveSealed(ctx, tracked, first[:n])
		stop()
		_ = tracked.Close()
		return
	}
	tracked.unread = slices.Clone(first[:n])
	conn := tls.Server(socket.Wrap(tracked), conf)
	err := conn.HandshakeContext(context.WithoutCancel(ctx))
	stop()
	if err != nil {
		m.log.Debug("mesh handshake refused", "remote", raw.RemoteAddr().String(), "error", err)
		_ = conn.Close()
		return
	}
	_ = conn.SetDeadline(time.Time{})
	tracked.belongsTo(conn)
	proto := conn.ConnectionState().NegotiatedProtocol
	if err := m.mayspeak(ctx, conn, proto); err != nil {
		m.log.Warn("mesh connection refused", "remote", raw.RemoteAddr().String(), "protocol", proto, "error", err)
		_ = conn.Close()
		return
	}
	if proto == "" {
		proto = pki.ALPNHTTP
	}
	// HTTP has its own timeouts, and most of its connections are closed after one
	// poll. Keep-alive would take four system calls for each.
	switch proto {
	case pki.ALPNSwarm:
		sockets.KeepAlive(raw, net.KeepAliveConfig{Enable: true})
	case pki.ALPNRaft, pki.ALPNGossip:
		sockets.KeepAlive(raw, keepAliveAfter(acceptedKeepAlive))
	}
	m.protocols[proto].deliver(conn)
}

// mayspeak returns an error unless the peer is allowed to use the protocol. Everybody can
// use HTTP, whose routes have their own checks; members can use the swarm, and nodes can
// use Raft and gossip. A node must also be enrolled, because a thief of the CA's key
// could sign a certificate.
func (m *Port) mayspeak(ctx context.Context, conn *tls.Conn, proto string) error {
	if err := checkResumed(conn.ConnectionState()); err != nil {
		return err
	}
	if proto == pki.ALPNHTTP || proto == "" {
		return nil
	}
	id, err := pki.IdentityOf(conn.ConnectionState())
	if err != nil {
		return err
	}
	if proto == pki.ALPNSwarm {
		return nil
	}
	if id.Role != pki.RoleNode {
		return fmt.Errorf("%s %s may not speak %s", id.Role, id.ID, proto)
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	select {
	case <-m.ready:
		return m.enrolled(ctx, id, keyIDOf(conn))
	case <-ctx.Done():
		return ctx.Err()
	}
}

// checkResumed refuses a resumed session from a node. A session ticket does not prove possession of a key,
// and can be forged from a copy of this node's disk. Such a copy must not suffice to impersonate the leader.
func checkResumed(s tls.ConnectionState) error {
	if !s.DidResume {
		return nil
	}
	if id, err := pki.IdentityOf(s); err == nil && id.Role == pki.RoleNode {
		return fmt.Errorf("node %s may not resume a session", id.ID)
	}
	return nil
}

// keyIDOf returns the ID of the peer's key, or "" without a certificate.
func keyIDOf(conn *tls.Conn) string {
	certs := conn.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return ""
	}
	return pki.CertificateKeyID(certs[0])
}

// protoListener is a net.Listener for the connections of one protocol.
type protoListener struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newProtoListener(addr net.Addr) *protoListener {
	return &protoListener{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *protoListener) deliver(c net.Conn) {
	select {
	case l.conns <- c:
	case <-l.closed:
		_ = c.Close()
	}
}

// Accept implements net.Listener.
func (l *protoListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *protoListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *protoListener) Addr() net.Addr { return l.addr }
