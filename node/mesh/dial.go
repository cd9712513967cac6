package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"redflag/internal/net/sockets"
	"redflag/p2p/socket"
	"redflag/trust/pki"
)

// Every connection between a machine and a node begins at the machine. So all parts of a node reach the cluster through
// Dial, which knows only nodes. TestNodesDialInFewPlaces keeps them from opening sockets of their own.

// ErrNotANode means that no node of the cluster has an address.
var ErrNotANode = errors.New("a node connects only to other nodes, and none has this address")

// lookUpTime is how long the look-up of one node's name may take.
const lookUpTime = 2 * time.Second

// Dial opens an authenticated connection to another node. It sends no packet to an address that is not a node's.
func (m *Port) Dial(ctx context.Context, addr, proto string) (*tls.Conn, error) {
	if !m.isNode(ctx, addr) {
		return nil, fmt.Errorf("dial %s: %w", addr, ErrNotANode)
	}
	raw, err := sockets.Dial(ctx, m.Sockets, &net.Dialer{}, "tcp", addr)
	if err != nil {
		return nil, err
	}
	tracked := m.live.track(raw)
	dialed := &dialedConn{liveConn: tracked, of: &m.keepAlives, addr: addr, heard: time.Now()}
	wire := net.Conn(dialed)
	if proto == pki.ALPNSwarm {
		wire = tracked
	}
	conn := tls.Client(socket.Wrap(wire), m.creds.NodeClientTLS(proto))
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = tracked.Close()
		return nil, fmt.Errorf("handshake with %s: %w", addr, err)
	}
	tracked.belongsTo(conn)
	if proto != pki.ALPNSwarm {
		sockets.KeepAlive(raw, keepAliveAfter(m.keepAlives.choose(conn, dialed, proto)))
	}
	return conn, nil
}

// DialRaft opens a Raft connection, and fails if another node than id answers.
func (m *Port) DialRaft(ctx context.Context, id, addr string) (net.Conn, error) {
	conn, err := m.Dial(ctx, addr, pki.ALPNRaft)
	if err != nil {
		return nil, err
	}
	there, err := pki.IdentityOf(conn.ConnectionState())
	if err == nil && there.ID != id {
		err = fmt.Errorf("%s is node %s and not %s", addr, there.ID, id)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// Dialer returns Dial for one protocol.
func (m *Port) Dialer(proto string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) { return m.Dial(ctx, addr, proto) }
}

// isNode reports whether an address is that of a node, or the result of resolving that: gossip resolves names itself.
func (m *Port) isNode(ctx context.Context, addr string) bool {
	nodes := m.Nodes()
	if slices.Contains(nodes, addr) {
		return true
	}
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return false
	}
	slices.Sort(nodes)
	return slices.ContainsFunc(slices.Compact(nodes), func(node string) bool { return resolvesTo(ctx, node, to) })
}

func resolvesTo(ctx context.Context, addr string, to netip.AddrPort) bool {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || port != strconv.Itoa(int(to.Port())) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, lookUpTime)
	defer cancel()
	ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // a name that does not resolve has no address
	return slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip.Unmap() == to.Addr().Unmap() })
}
