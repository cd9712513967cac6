package swarm

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strconv"

	"redflag/internal/base/telemetry"
	"redflag/internal/net/meter"
	"redflag/internal/net/outbound"
	"redflag/internal/net/sockets"
	"redflag/internal/wire/copies"
	"redflag/p2p"
	"redflag/p2p/socket"
	"redflag/trust/pki"
)

// listen opens the port for peers. Without an address that is the default port, or else any free one.
func (s *Swarm) listen(ctx context.Context) (net.Listener, error) {
	at := func(addr string) (net.Listener, error) {
		return sockets.Listen(ctx, s.cfg.network(meter.Payloads), &net.ListenConfig{}, "tcp", addr)
	}
	if s.cfg.Addr != "" {
		return at(s.cfg.Addr)
	}
	ln, err := at(":" + strconv.Itoa(copies.SwarmPort))
	if err == nil {
		return ln, nil
	}
	s.cfg.Logger.Info("the default port for peers is taken: behind a firewall, choose another with --swarm-listen", telemetry.KeyError, err)
	return at(":0")
}

// swarmListener accepts TLS connections with certificates of the cluster. The swarm
// performs the handshakes.
type swarmListener struct {
	net.Listener
	conf *tls.Config
}

// NewListener returns a listener for swarm peers on top of ln.
func NewListener(ln net.Listener, creds *pki.Credentials) net.Listener {
	return swarmListener{ln, creds.PeerServerTLS(pki.ALPNSwarm)}
}

// Accept implements net.Listener.
func (l swarmListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return tls.Server(socket.Wrap(raw), l.conf), nil
}

// Dial returns a function that connects to a swarm peer. isNode reports whether an address belongs
// to a node: only nodes may be behind a proxy. The machines of a site connect to each
// other directly.
func Dial(creds *pki.Credentials, isNode func(addr string) bool) func(context.Context, string) (net.Conn, error) {
	return dialPeers(nil, creds, isNode)
}

func dialPeers(n sockets.Network, creds *pki.Credentials, isNode func(addr string) bool) func(context.Context, string) (net.Conn, error) {
	toNode := &outbound.Dialer{Sockets: n}
	return func(ctx context.Context, addr string) (raw net.Conn, err error) {
		if isNode(addr) {
			raw, err = toNode.DialContext(ctx, "tcp", addr)
		} else {
			raw, err = sockets.Dial(ctx, n, &net.Dialer{}, "tcp", addr)
		}
		if err != nil {
			return nil, err
		}
		socket.WatchLink(raw)
		return tls.Client(socket.Wrap(raw), creds.PeerClientTLS(pki.ALPNSwarm)), nil
	}
}

// Identify returns the peer at the other end of a swarm connection.
func Identify(conn net.Conn) (p2p.Peer, error) {
	t, ok := conn.(*tls.Conn)
	if !ok {
		return p2p.Peer{}, errors.New("the connection is not TLS")
	}
	id, err := pki.IdentityOf(t.ConnectionState())
	if err != nil {
		return p2p.Peer{}, err
	}
	return p2p.Peer{ID: id.ID, Region: id.Region, Node: id.Role == pki.RoleNode}, nil
}
