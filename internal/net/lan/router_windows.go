package lan

import (
	"encoding/binary"
	"math"
	"net"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/windows"
)

var sendARP = windows.NewLazySystemDLL("iphlpapi.dll").NewProc("SendARP")

// DefaultRouter returns the router through which this machine leaves its local network, beneath any VPN.
func DefaultRouter() (best Router) {
	const gsm, cdma = 243, 244 // IANA's types of interfaces
	least := uint32(math.MaxUint32)
	for a := adapters(); a != nil; a = a.Next {
		i, err := net.InterfaceByIndex(int(a.IfIndex))
		if err != nil || a.FirstGatewayAddress == nil || a.Ipv4Metric >= least || !isLocal(*i) {
			continue
		}
		if addr, ok := netip.AddrFromSlice(a.FirstGatewayAddress.Address.IP().To4()); ok {
			best, least = Router{Addr: addr, None: a.IfType == gsm || a.IfType == cdma}, a.Ipv4Metric
		}
	}
	if best.Addr.IsValid() && !best.None {
		best.Hardware = hardwareOf(best.Addr)
	}
	return best
}

// adapters returns the first of a list, or nil.
func adapters() *windows.IpAdapterAddresses {
	room := make([]uint64, 16<<10)
	first, size := (*windows.IpAdapterAddresses)(unsafe.Pointer(&room[0])), uint32(8*len(room))
	if windows.GetAdaptersAddresses(windows.AF_INET, windows.GAA_FLAG_INCLUDE_GATEWAYS, 0, first, &size) != nil {
		return nil
	}
	return first
}

// hardwareOf answers from the system's cache, or else asks the local network.
func hardwareOf(addr netip.Addr) net.HardwareAddr {
	hardware, size := make(net.HardwareAddr, 8), uint32(8)
	code, _, _ := sendARP.Call(uintptr(binary.NativeEndian.Uint32(addr.AsSlice())), 0, uintptr(unsafe.Pointer(&hardware[0])), uintptr(unsafe.Pointer(&size)))
	if uint32(code) != 0 || size != 6 {
		return nil
	}
	return hardware[:size]
}
