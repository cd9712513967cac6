package meter

import (
	"net"
	"net/netip"

	"redflag/internal/net/lan"
)

// CountForeign counts a download that another program has made for the agent, with estimated headers. Both addresses
// are zero if only a proxy reaches the server.
func (m *Meter) CountForeign(p Purpose, local, server netip.Addr, size int64) {
	if server.IsValid() && m.Inside(net.TCPAddrFromAddrPort(netip.AddrPortFrom(server, 0))) {
		return
	}
	headers := (size/segment + 1) * headerV4
	m.change(func() {
		if lan.Within(m.networks, local) && lan.Within(m.networks, server) {
			return
		}
		m.reading.Bytes[p][Down] += size + headers
		m.reading.Bytes[p][Up] += headers / 2 // every second packet is acknowledged
		m.passed(size)
	})
}
