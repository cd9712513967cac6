package contact

import (
	"context"
	"net"
	"net/netip"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"

	"redflag/internal/net/lan"
)

// Route is how far the machine gets on its way to a host.
type Route struct {
	// Device is the network device that leads there. It is empty if there is no route.
	Device string `json:"device,omitempty"`
	// Open says that the machine's own firewall lets a packet out.
	Open bool `json:"open,omitempty"`
	// Gateway says that the default gateway answers a ping.
	Gateway bool `json:"gateway,omitempty"`
}

// lostIn says what r has that a later route lacks, or "".
func (r Route) lostIn(later Route) string {
	switch {
	case r.Device != "" && later.Device != r.Device:
		return "its route through " + r.Device + " is gone"
	case r.Open && !later.Open:
		return "its own firewall now drops packets to the node"
	case r.Gateway && !later.Gateway:
		return "its gateway no longer answers"
	}
	return ""
}

// RouteTo probes the route of this machine to a host. A host on loopback needs none.
func RouteTo(ctx context.Context, to netip.AddrPort) (r Route) {
	if !to.IsValid() || to.Addr().IsLoopback() {
		return r
	}
	conn, err := new(net.Dialer).DialContext(ctx, "udp", to.String())
	if err != nil {
		return r
	}
	defer conn.Close()
	if local, ok := conn.LocalAddr().(*net.UDPAddr); ok {
		r.Device = deviceWith(local.IP)
	}
	_, err = conn.Write([]byte{0}) // Linux reports a dropped datagram, and no dropped packet of TCP
	r.Open = err == nil
	gateway := lan.DefaultRouter().Addr
	r.Gateway = gateway.IsValid() && !gateway.IsUnspecified() && ping(ctx, gateway)
	return r
}

// deviceWith returns the name of the network device that has an address.
func deviceWith(ip net.IP) string {
	devices, _ := net.Interfaces()
	for _, device := range devices {
		addrs, _ := device.Addrs()
		for _, addr := range addrs {
			if own, ok := addr.(*net.IPNet); ok && own.IP.Equal(ip) {
				return device.Name
			}
		}
	}
	return ""
}

const (
	pings       = 4
	pingTimeout = 500 * time.Millisecond
)

// ping reports whether an IPv4 host answers. It needs the rights of an agent that can change the network.
func ping(ctx context.Context, host netip.Addr) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "ip4:icmp", host.String())
	if err != nil {
		return false
	}
	defer conn.Close()
	for i := 0; i < pings && ctx.Err() == nil; i++ {
		request, err := (&icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{Seq: i}}).Marshal(nil)
		if err != nil {
			return false
		}
		_ = conn.SetDeadline(time.Now().Add(pingTimeout))
		if _, err := conn.Write(request); err != nil {
			return false
		}
		if _, err := conn.Read(make([]byte, 1500)); err == nil { // any message from the host will do
			return true
		}
	}
	return false
}
