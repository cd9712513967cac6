package node

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// bindAddress returns the address on which to listen for connections to addr. Other machines often reach
// a host by a name that resolves differently on the host itself: Linux installers map the name to
// 127.0.1.1, and in a cloud it resolves to a gateway. In that case bindAddress returns the same port
// on all addresses.
func bindAddress(ctx context.Context, addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" || strings.EqualFold(host, "localhost") {
		return addr
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return addr
	}
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return addr // listening will fail with the same error
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return addr
	}
	for _, ip := range found {
		ip = ip.Unmap()
		if !ip.IsLoopback() && slices.ContainsFunc(own, func(a net.Addr) bool {
			p, err := netip.ParsePrefix(a.String())
			return err == nil && p.Addr().Unmap() == ip.WithZone("")
		}) {
			return addr
		}
	}
	return net.JoinHostPort("", port)
}
