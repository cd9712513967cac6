package cli

import (
	"context"
	"net"
	"slices"
	"time"
)

// NodeConfig is the file without which redflag-node.service does not start.
const NodeConfig = "/etc/redflag/node.yaml"

// IsThisHost reports whether a name or an address is known to lead to this computer.
func IsThisHost(ctx context.Context, host string) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	found, _ := net.DefaultResolver.LookupIP(ctx, "ip", host)
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(found, net.IP.IsLoopback) || slices.ContainsFunc(own, func(addr net.Addr) bool {
		network, ok := addr.(*net.IPNet)
		return ok && slices.ContainsFunc(found, network.IP.Equal)
	})
}
