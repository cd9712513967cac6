package fetch

import (
	"context"
	"net"
	"net/netip"
	"time"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/net/meter"
)

// lookupTime limits the search for the address of a server that a package manager has just used.
const lookupTime = 10 * time.Second

// countDirectDownload adds a download that a package manager has made by itself to the site's usage. It returns at once, and looks up
// the server in the background.
func (f *Fetcher) countDirectDownload(ctx context.Context, file local.Fetched) (struct{}, error) {
	if file.Bytes <= 0 {
		return struct{}{}, api.Errorf(api.CodeInvalid, "the download has no size")
	}
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTime)
		defer cancel()
		own, server := routeTo(ctx, file.Host)
		f.cfg.Meter.CountForeign(meter.Packages, own, server, file.Bytes)
	}()
	return struct{}{}, nil
}

// routeTo returns this machine's address and the server's address for a connection to a host, or zero addresses if there is no
// route. It sends nothing to that host.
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
