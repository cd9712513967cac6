package swarm

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"strings"
	"time"

	"redflag/internal/base/telemetry"
	"redflag/internal/net/sockets"
	"redflag/p2p/socket"
	"redflag/ratelimit"
	"redflag/trust/pki"
)

// Peers connect to one port. Most of them speak BitTorrent; neighbours also request small content
// there, over HTTP. ALPN in the TLS handshake selects the protocol.

const (
	// maxHandshakes bounds the connections whose handshake is not complete.
	maxHandshakes    = 32
	handshakeTimeout = 10 * time.Second
	// contentConns is the number of idle connections for content to one neighbour, and
	// contentTimeout how long a new one may take.
	contentConns   = 12
	contentTimeout = 5 * time.Second
)

// portal splits the connections of one listener by protocol.
type portal struct {
	net.Listener
	swarm, content chan net.Conn
	done           chan struct{} // closed with the listener
}

// openPortal accepts connections from ln, which returns *tls.Conn, until it is closed.
func openPortal(ln net.Listener) *portal {
	p := &portal{Listener: ln, swarm: make(chan net.Conn), content: make(chan net.Conn), done: make(chan struct{})}
	go p.run()
	return p
}

func (p *portal) run() {
	defer close(p.done)
	slots := make(chan struct{}, maxHandshakes)
	for {
		conn, err := p.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(time.Second) // the process may be out of file descriptors
			continue
		}
		slots <- struct{}{}
		go func() {
			defer func() { <-slots }()
			p.sort(conn)
		}()
	}
}

// sort passes a connection to the part that speaks its protocol.
func (p *portal) sort(conn net.Conn) {
	secure, ok := conn.(*tls.Conn)
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	if !ok || secure.HandshakeContext(ctx) != nil {
		_ = conn.Close()
		return
	}
	to := p.swarm
	if secure.ConnectionState().NegotiatedProtocol == pki.ALPNHTTP {
		to = p.content
	}
	select {
	case to <- conn:
	case <-p.done:
		_ = conn.Close()
	}
}

// Accept implements net.Listener for the swarm.
func (p *portal) Accept() (net.Conn, error) { return p.accept(p.swarm) }

func (p *portal) accept(from chan net.Conn) (net.Conn, error) {
	select {
	case conn := <-from:
		return conn, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}

// contentListener is the listener for content requests.
type contentListener struct{ *portal }

// Accept implements net.Listener.
func (l contentListener) Accept() (net.Conn, error) { return l.accept(l.content) }

// ServeContent sets the handler for neighbours' requests for small content.
func (s *Swarm) ServeContent(h http.Handler) { s.content.Store(&h) }

// serveContent answers neighbours until the portal is closed.
func (s *Swarm) serveContent(p *portal) {
	limited := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := s.content.Load()
		if id, err := pki.IdentityOf(*r.TLS); err != nil || h == nil || !s.isNeighbour(r.Context(), id.ID) {
			http.Error(w, "this machine serves agents of its site only", http.StatusForbidden)
			return
		}
		if name, ok := strings.CutPrefix(r.URL.Path, pathMetadata); ok {
			s.serveMetadata(w, name)
			return
		}
		if hash, ok := strings.CutPrefix(r.URL.Path, pathPayloads); ok {
			writeJSON(w, s.Has(hash))
			return
		}
		switch r.URL.Path {
		case pathInflow:
			writeJSON(w, s.cfg.Limits.inflow.history(time.Now()))
		case pathContact:
			writeJSON(w, s.cfg.Nodes.Reach(r.Context()))
		default:
			(*h).ServeHTTP(w, r)
		}
	})
	srv := &http.Server{Handler: limited, ReadHeaderTimeout: handshakeTimeout, IdleTimeout: time.Minute}
	srv.ConnState = func(c net.Conn, _ http.ConnState) { s.cfg.Meter.Exempt(c) } // others are refused
	if err := srv.Serve(contentListener{p}); err != nil {
		s.cfg.Logger.Debug("neighbours no longer served", telemetry.KeyError, err)
	}
}

func writeJSON(w http.ResponseWriter, value any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(value) // the neighbour has gone
}

// NeighbourClient returns a client for the content of neighbours, within the limits of the site.
func (s *Swarm) NeighbourClient() *http.Client {
	creds, limits := s.cfg.Credentials, s.cfg.Limits
	return &http.Client{Transport: &http.Transport{
		DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, contentTimeout)
			defer cancel()
			raw, err := sockets.Dial(ctx, s.cfg.Sockets, &net.Dialer{}, network, addr)
			if err != nil {
				return nil, err
			}
			wire := socket.Wrap(raw)
			wire.Limit([]*ratelimit.Bucket{limits.siteDownload}, []*ratelimit.Bucket{limits.siteUpload})
			conn := tls.Client(wire, creds.PeerClientTLS(pki.ALPNHTTP))
			if err := conn.HandshakeContext(ctx); err != nil {
				_ = wire.Close()
				return nil, err
			}
			return conn, nil
		},
		MaxIdleConnsPerHost: contentConns, IdleConnTimeout: time.Minute, DisableCompression: true,
	}}
}
