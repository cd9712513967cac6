package swarm

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/net/lan"
)

// addressTTL is how long the machine's addresses are cached.
const addressTTL = 15 * time.Second

// addresses knows the addresses at which other machines of the site can reach this one. It is
// safe for concurrent use.
type addresses struct {
	mu    sync.Mutex
	list  []string
	until time.Time
}

// get returns the addresses, the likeliest first. listen is the address of the listener.
func (a *addresses) get(ctx context.Context, listen net.IP, nodes []api.NodeAddr) []string {
	if len(listen) > 0 && !listen.IsUnspecified() {
		return []string{listen.String()}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := time.Now(); now.After(a.until) {
		node := ""
		if len(nodes) > 0 {
			node = nodes[0].Addr
		}
		a.list, a.until = ownAddresses(ctx, node), now.Add(addressTTL)
	}
	return a.list
}

func (a *addresses) forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.until = time.Time{}
}

// ownAddresses returns the address from which this machine reaches a node, followed by those of
// its other networks. Tunnels are left out: a VPN connects machines that do not share a link.
func ownAddresses(ctx context.Context, node string) (list []string) {
	local := lan.Addresses()
	add := func(ip net.IP) {
		if a := ip.String(); len(list) < api.MaxLocal && !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	if conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "udp", node); err == nil { // dialling UDP sends no packet
		if from, ok := conn.LocalAddr().(*net.UDPAddr); ok && slices.ContainsFunc(local, func(n *net.IPNet) bool { return n.IP.Equal(from.IP) }) {
			add(from.IP)
		}
		_ = conn.Close()
	}
	for _, n := range local {
		add(n.IP)
	}
	return list
}

// withoutOwn removes this machine's own addresses from the addresses of peers: every
// machine with Docker has the same Docker address.
func withoutOwn(peers []api.SwarmPeer, own []string) {
	for i := range peers {
		peers[i].Local = slices.DeleteFunc(peers[i].Local, func(at string) bool {
			host, _, err := net.SplitHostPort(at)
			return err != nil || slices.Contains(own, host)
		})
	}
}
