package plain

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/internal/base/backoff"
	"redflag/internal/net/ratelimits"
	"redflag/ratelimit"
)

const (
	// handshakeTimeout limits the time until a client has sent its first message.
	handshakeTimeout = 10 * time.Second
	// acceptPause is the delay after a failed Accept, most likely for lack of file
	// descriptors.
	acceptPause = 50 * time.Millisecond
	// answerTimeout limits the answer to an announce.
	answerTimeout = time.Minute
	// maxHeader limits the header of an announce, in bytes, as net/http counts them.
	maxHeader = 4 << 10
)

// Payload is a complete payload, open for reading. The server closes it.
type Payload struct {
	Length      int64 // bytes
	PieceLength int64 // bytes
	Data        interface {
		io.ReaderAt
		io.Closer
	}
}

// Payloads finds payloads by info hash in lower-case hex.
type Payloads interface {
	// Has reports whether a payload is complete and may be served.
	Has(infoHash string) bool
	// Open opens a payload. It returns an error if the payload may not be served.
	Open(infoHash string) (Payload, error)
}

// Config configures a Server.
type Config struct {
	Payloads Payloads
	// RateLimits apply to all connections together.
	RateLimits ratelimits.RateLimits
	Logger     hclog.Logger
}

// Server is a seed and a tracker. It is safe for concurrent use.
type Server struct {
	cfg    Config
	log    hclog.Logger
	peerID [20]byte
	gate   gate
	table  table
	stats  counters
}

type counters struct {
	peers              atomic.Int64
	sent               atomic.Int64
	announces, refused atomic.Int64
}

// Stats counts what a server has done since New.
type Stats struct {
	Peers     int64 // connected now
	Listed    int   // known to the tracker now
	Sent      int64 // payload, bytes
	Announces int64 // answered with peers
	Refused   int64 // connections and announces
}

// New returns a server that does nothing until Serve.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, log: cfg.Logger.Named("plain")}
	_, _ = rand.Read(s.peerID[:]) // rand.Read never returns an error
	copy(s.peerID[:], "-RF0001-") // BEP 20
	return s
}

// Stats returns the present counters.
func (s *Server) Stats() Stats {
	return Stats{
		Peers: s.stats.peers.Load(), Listed: s.table.size(), Sent: s.stats.sent.Load(),
		Announces: s.stats.announces.Load(), Refused: s.stats.refused.Load(),
	}
}

// Serve answers clients on ln until ctx ends. Then it closes ln and all
// connections and forgets all peers. It returns an error only if ln fails.
func (s *Server) Serve(ctx context.Context, ln net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	defer s.table.clear()
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel() // ends the goroutines that work.Wait waits for

	stop := context.AfterFunc(ctx, func() { _ = ln.Close() })
	defer stop()
	requests := &httpListener{addr: ln.Addr(), conns: make(chan net.Conn), done: ctx.Done()}
	srv := s.newTrackerServer()
	work.Go(func() { _ = srv.Serve(requests) }) // it returns when requests is closed
	for {
		c, err := ln.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			if ne := net.Error(nil); errors.As(err, &ne) && !errors.Is(err, net.ErrClosed) { // most likely out of file descriptors
				s.log.Warn("accepting a connection failed", "error", err)
				backoff.Sleep(ctx, acceptPause)
				continue
			}
			return err
		}
		from := addrOf(c.RemoteAddr())
		if !s.gate.enter(from, time.Now()) {
			s.refuse(c, "too many connections from there, or in all")
			continue
		}
		work.Go(func() {
			defer s.gate.leave(from)
			s.handleConn(ctx, c, requests)
		})
	}
}

// refuse closes a connection and logs the reason.
func (s *Server) refuse(c net.Conn, why string) {
	s.stats.refused.Add(1)
	s.log.Debug("plain connection refused", "remote", c.RemoteAddr().String(), "reason", why)
	_ = c.Close()
}

// handleConn applies the rate limits to a connection, detects its protocol and serves it until it is closed.
func (s *Server) handleConn(ctx context.Context, raw net.Conn, requests *httpListener) {
	wire := ratelimit.NewConn(raw)
	s.cfg.RateLimits.Limit(wire)
	stop := context.AfterFunc(ctx, func() { _ = wire.Close() })
	defer stop()
	defer func() { _ = wire.Close() }()
	_ = wire.SetReadDeadline(time.Now().Add(handshakeTimeout))
	r := bufio.NewReaderSize(wire, maxMessage)
	first, err := r.Peek(4)
	switch {
	case err != nil:
		s.refuse(wire, "it said nothing")
	case string(first) == protocolName[:4]:
		s.seed(wire, r)
	case string(first) == "GET ":
		c := &peekedConn{Conn: wire, r: r, closed: make(chan struct{})}
		if requests.pass(c) {
			<-c.closed
		}
	default: // also obfuscated streams (MSE), after which clients try a plain one
		s.refuse(wire, "it speaks neither BitTorrent nor HTTP")
	}
}

func addrOf(a net.Addr) netip.Addr {
	at, _ := netip.ParseAddrPort(a.String())
	return at.Addr().Unmap().WithZone("")
}

// newTrackerServer returns the HTTP server of the tracker. It answers one announce per
// connection.
func (s *Server) newTrackerServer() *http.Server {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /announce", s.announce)
	srv := &http.Server{
		Handler: mux, ReadTimeout: handshakeTimeout, WriteTimeout: answerTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: s.log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	srv.SetKeepAlivesEnabled(false)
	return srv
}

// httpListener is a listener that returns the connections that speak HTTP.
type httpListener struct {
	addr  net.Addr
	conns chan net.Conn
	done  <-chan struct{}
}

func (h *httpListener) pass(c net.Conn) bool {
	select {
	case h.conns <- c:
		return true
	case <-h.done:
		return false
	}
}

// Accept implements net.Listener.
func (h *httpListener) Accept() (net.Conn, error) {
	select {
	case c := <-h.conns:
		return c, nil
	case <-h.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. The listener ends with Serve.
func (h *httpListener) Close() error { return nil }

// Addr implements net.Listener.
func (h *httpListener) Addr() net.Addr { return h.addr }

// peekedConn is a connection whose first bytes were read to detect the protocol.
type peekedConn struct {
	net.Conn
	r      *bufio.Reader
	once   sync.Once
	closed chan struct{}
}

// Read implements net.Conn.
func (b *peekedConn) Read(p []byte) (int, error) { return b.r.Read(p) }

// Close implements net.Conn.
func (b *peekedConn) Close() error {
	b.once.Do(func() { close(b.closed) })
	return b.Conn.Close()
}
