package lan

import (
	"crypto/sha256"
	"encoding/hex"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// Router is the default gateway of a machine for IPv4. The zero value means that it is not known.
type Router struct {
	Addr     netip.Addr
	Hardware net.HardwareAddr // nil until the machine has talked to it
	// None says that the machine has a link of its own, such as a modem.
	None bool
	// HasSpare says that another device has a default route too. It is known only on Linux.
	HasSpare bool
}

// virtualRouters are the prefixes of the hardware addresses that all routers with VRRP, HSRP, GLBP or FGCP use.
var virtualRouters = []string{"00:00:5e:00:01", "00:00:0c:07:ac", "00:00:0c:9f:f", "00:07:b4", "00:09:0f:09"}

// Name returns a short name that is the same on all machines behind the router, or "" if that is not known.
// machine is the ID of this one.
func (r Router) Name(machine string) string {
	const locallyAdministered = 2
	id := r.Hardware.String()
	switch {
	case r.None:
		id = machine
	case id == "":
		return ""
	case r.Hardware[0]&locallyAdministered != 0, slices.ContainsFunc(virtualRouters, func(prefix string) bool { return strings.HasPrefix(id, prefix) }):
		id += r.Addr.String() // other routers may have the same hardware address
	}
	sum := sha256.Sum256([]byte(id))
	return hex.EncodeToString(sum[:4])
}
