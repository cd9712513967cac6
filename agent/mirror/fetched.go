package mirror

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
		var server netip.Addr
		if found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", f.Host); len(found) > 0 {
			server = found[0].Unmap()
		}
		m.cfg.Meter.CountForeign(meter.Packages, server, f.Bytes)
	}()
	return struct{}{}, nil
}
