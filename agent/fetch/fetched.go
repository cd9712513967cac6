package fetch

import (
	"context"
	"net"
	"net/netip"
	"time"

	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/meter"
)

// lookupTime limits the search for the address of a server that a package manager has just used.
const lookupTime = 10 * time.Second

// countFetched bills a download of a package manager, which does not wait for that.
func (m *Mirror) countFetched(ctx context.Context, f local.Fetched) (struct{}, error) {
	if f.Bytes <= 0 {
		return struct{}{}, api.Errorf(api.CodeInvalid, "the download has no size")
	}
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTime)
		defer cancel()
		own, server := routeTo(ctx, f.Host)
		m.cfg.Meter.CountForeign(meter.Packages, own, server, f.Bytes)
	}()
	return struct{}{}, nil
}

// routeTo returns both ends of a connection to a host, or zero addresses. It sends nothing to that host.
func routeTo(ctx context.Context, host string) (own, server netip.Addr) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "udp", net.JoinHostPort(host, "80"))
	if err != nil {
		return own, server
	}
	defer conn.Close()
	from, _ := conn.LocalAddr().(*net.UDPAddr)
	to, _ := conn.RemoteAddr().(*net.UDPAddr)
	return from.AddrPort().Addr().Unmap(), to.AddrPort().Addr().Unmap()
}
