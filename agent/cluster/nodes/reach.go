package nodes

import (
	"cmp"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"redflag/internal/base/backoff"
)

// headStart is how long Reach tries the best node alone.
const headStart = 4 * time.Second

// Reach reports whether a node completes a handshake on a new connection. An open connection proves less:
// it needs no name resolution, and passes most new rules of a firewall.
func (m *Client) Reach(ctx context.Context) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var reached atomic.Bool
	var dials sync.WaitGroup
	for i, n := range m.Nodes.Ranked() {
		if i == 1 && !backoff.Sleep(ctx, headStart) {
			break
		}
		dials.Go(func() {
			conn, err := m.transport.dial(ctx, "tcp", n.Addr)
			if err != nil {
				return
			}
			_ = conn.Close()
			reached.Store(true)
			cancel()
		})
	}
	dials.Wait()
	return reached.Load()
}

// FirstHop returns the host:port of the best node, or that of the proxy which leads to it.
func (m *Client) FirstHop() string {
	nodes := m.Nodes.Ranked()
	if len(nodes) == 0 {
		return ""
	}
	if proxy, _ := m.dialer.ProxyFor(nodes[0].Addr); proxy != nil { // polls report an error
		return net.JoinHostPort(proxy.Hostname(), cmp.Or(proxy.Port(), "80"))
	}
	return nodes[0].Addr
}
