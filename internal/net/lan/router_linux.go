package lan

import (
	"encoding/binary"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
)

// DefaultRouter returns the router through which this machine leaves its local network, beneath any VPN.
func DefaultRouter() Router {
	routes, _ := os.ReadFile("/proc/net/route") // without these the router is not known
	neighbours, _ := os.ReadFile("/proc/net/arp")
	if last := lastRouter.Load(); last != nil && last.routes == string(routes) && last.neighbours == string(neighbours) {
		return last.router
	}
	found := &routerReading{routes: string(routes), neighbours: string(neighbours)}
	found.router = routerIn(found.routes, found.neighbours, kindOf)
	lastRouter.Store(found)
	return found.router
}

// routerReading is a router with the kernel's tables that name it.
type routerReading struct {
	routes, neighbours string
	router             Router
}

// lastRouter spares each poll the listing of all network devices, for as long as the tables stay the same.
var lastRouter atomic.Pointer[routerReading]

// kind is what a network device leads to.
type kind int

const (
	ethernet kind = iota
	modem
	ppp // a VPN such as L2TP, or a modem beside one
	tunnel
)

func kindOf(device string) kind {
	i, err := net.InterfaceByName(device)
	switch {
	case err == nil && isLocal(*i) && len(i.HardwareAddr) > 0:
		return ethernet
	case strings.HasPrefix(device, "ppp") && runsVPNOverPPP():
		return ppp
	case strings.HasPrefix(device, "ppp"), strings.HasPrefix(device, "ww"), strings.HasPrefix(device, "rmnet"):
		return modem
	}
	return tunnel
}

// runsVPNOverPPP reports whether a client of such a VPN runs. Its device looks like that of a modem.
func runsVPNOverPPP() bool {
	names, _ := filepath.Glob("/proc/[0-9]*/comm") // the pattern is correct
	return slices.ContainsFunc(names, func(path string) bool {
		name, _ := os.ReadFile(path) // the process may have ended
		return slices.Contains([]string{"xl2tpd", "kl2tpd", "sstpc", "pptp", "pptpgw", "openfortivpn"}, strings.TrimSpace(string(name)))
	})
}

// route is a line of the kernel's table; see proc_net(5).
type route struct {
	device  string
	gateway netip.Addr
	metric  uint64
}

// routesWith returns the routes that have a mask, in hex.
func routesWith(table, mask string) (all []route) {
	for line := range strings.Lines(table) {
		f := strings.Fields(line) // device, destination, gateway, flags, references, use, metric, mask
		if len(f) >= 8 && f[7] == mask {
			gateway, _ := strconv.ParseUint(f[2], 16, 32)
			metric, _ := strconv.ParseUint(f[6], 10, 32)
			all = append(all, route{f[0], netip.AddrFrom4([4]byte(binary.NativeEndian.AppendUint32(nil, uint32(gateway)))), metric})
		}
	}
	return all
}

// routerIn finds the best default route in the kernel's tables. A VPN over PPP differs from a modem by the route to its
// server, which leads through the router beneath it.
func routerIn(table, neighbours string, kindOf func(device string) kind) (best Router) {
	const anywhere, oneHost = "00000000", "FFFFFFFF"
	least, devices := uint64(math.MaxUint64), map[string]bool{}
	for _, r := range routesWith(table, anywhere) {
		k := kindOf(r.device)
		if k == ppp {
			hosts := routesWith(table, oneHost)
			if i := slices.IndexFunc(hosts, func(h route) bool { return !h.gateway.IsUnspecified() && kindOf(h.device) == ethernet }); i >= 0 {
				r.device, r.gateway, k = hosts[i].device, hosts[i].gateway, ethernet
			}
		}
		if k == tunnel {
			continue
		}
		if devices[r.device] = true; r.metric < least {
			best, least = Router{Addr: r.gateway, Hardware: hardwareIn(neighbours, r.gateway, r.device), None: k != ethernet}, r.metric
		}
	}
	best.HasSpare = len(devices) > 1
	return best
}

func hardwareIn(neighbours string, addr netip.Addr, device string) net.HardwareAddr {
	const incomplete = "0x0"
	for line := range strings.Lines(neighbours) {
		f := strings.Fields(line) // address, type, flags, hardware address, mask, device
		if len(f) == 6 && f[0] == addr.String() && f[2] != incomplete && f[5] == device {
			hardware, _ := net.ParseMAC(f[3])
			return hardware
		}
	}
	return nil
}
