// Package lan says which local networks this machine is in, and which router it is behind.
//
// It must never send a packet beyond those networks.
package lan

import (
	"net"
	"net/netip"
	"regexp"
	"slices"
	"sync"
	"time"
)

// Addresses returns the addresses of this machine in local networks, with their masks. Tunnels are left
// out: a VPN connects machines that do not share a link.
func Addresses() (list []*net.IPNet) {
	all, _ := net.Interfaces()
	for _, i := range all {
		if !isLocal(i) {
			continue
		}
		addrs, _ := i.Addrs()
		for _, a := range addrs {
			if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
				list = append(list, n)
			}
		}
	}
	return list
}

func isLocal(i net.Interface) bool {
	return i.Flags&net.FlagUp != 0 && i.Flags&(net.FlagPointToPoint|net.FlagLoopback) == 0 && !isVPN(i)
}

// lanAdapter matches the descriptions of Windows' software adapters that lead to a real link: virtual
// switches, teams, bridges and VLANs.
var lanAdapter = regexp.MustCompile(`(?i)hyper-v|multiplex|\bteam\b|\bvlan\b`)

// isVPNAdapter reports whether an adapter of Windows belongs to a VPN. kind is its IANA interface type.
// Many VPNs claim to be Ethernet, so any unknown adapter without hardware counts as one.
func isVPNAdapter(kind uint32, hardware bool, description string) bool {
	const propVirtual = 53
	return kind == propVirtual || !hardware && !lanAdapter.MatchString(description)
}

// viewLife is how long a View uses what it has read.
const viewLife = 5 * time.Second

// View tells the hosts inside the local networks from the others. The zero value is ready, and safe for concurrent use.
type View struct {
	// Loopback says that loopback is inside. For a client it is not: its port may be a tunnel to anywhere.
	Loopback bool

	mu       sync.Mutex
	read     time.Time
	networks []*net.IPNet
	gateway  netip.Addr
}

// Inside reports whether a host is reached without a router. A port of the router itself may be forwarded to anywhere.
func (v *View) Inside(host net.Addr) bool {
	tcp, ok := host.(*net.TCPAddr)
	if !ok || tcp.IP.IsLoopback() {
		return ok && v.Loopback
	}
	networks, gateway := v.current()
	return tcp.AddrPort().Addr().Unmap() != gateway && slices.ContainsFunc(networks, func(n *net.IPNet) bool { return n.Contains(tcp.IP) })
}

// In reports whether this machine has an address in one of some networks.
func (v *View) In(networks []netip.Prefix) bool {
	own, _ := v.current()
	return slices.ContainsFunc(own, func(n *net.IPNet) bool { addr, _ := netip.AddrFromSlice(n.IP); return Within(networks, addr) })
}

func (v *View) current() (networks []*net.IPNet, gateway netip.Addr) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if time.Since(v.read) > viewLife {
		v.read, v.networks, v.gateway = time.Now(), Addresses(), DefaultRouter().Addr
	}
	return v.networks, v.gateway
}

// Within reports whether an address is in one of some networks.
func Within(networks []netip.Prefix, addr netip.Addr) bool {
	return slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(addr.Unmap().WithZone("")) })
}
