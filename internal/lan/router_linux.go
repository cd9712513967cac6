package lan

import (
	"encoding/binary"
	"math"
	"net"
	"net/netip"
	"os"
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
	tunnel
)

func kindOf(device string) kind {
	i, err := net.InterfaceByName(device)
	switch {
	case err == nil && isLocal(*i) && len(i.HardwareAddr) > 0:
		return ethernet
	case strings.HasPrefix(device, "ppp"), strings.HasPrefix(device, "ww"), strings.HasPrefix(device, "rmnet"):
		return modem
	}
	return tunnel
}

// routerIn finds the best default route in the kernel's tables; see proc_net(5).
func routerIn(routes, neighbours string, kindOf func(device string) kind) (best Router) {
	const anywhere = "00000000"
	least, devices := uint64(math.MaxUint64), map[string]bool{}
	for line := range strings.Lines(routes) {
		f := strings.Fields(line) // device, destination, gateway, flags, references, use, metric, mask
		if len(f) < 8 || f[1] != anywhere || f[7] != anywhere {
			continue
		}
		gateway, _ := strconv.ParseUint(f[2], 16, 32)
		metric, _ := strconv.ParseUint(f[6], 10, 32)
		k := kindOf(f[0])
		if k == tunnel {
			continue
		}
		if devices[f[0]] = true; metric >= least {
			continue
		}
		addr := netip.AddrFrom4([4]byte(binary.NativeEndian.AppendUint32(nil, uint32(gateway))))
		best, least = Router{Addr: addr, Hardware: hardwareIn(neighbours, addr, f[0]), None: k == modem}, metric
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
