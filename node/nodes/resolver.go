package nodes

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
)

const (
	// resolvedLife is the time after which a mesh address is looked up again.
	resolvedLife = 5 * time.Minute
	// resolveTimeout bounds a lookup, for which a poll may be waiting.
	resolveTimeout = 2 * time.Second
)

// resolver remembers the IP addresses of mesh addresses. The zero value is ready, and safe for concurrent use.
type resolver struct {
	known   sync.Map // of resolved, by host:port
	lookups singleflight.Group
}

type resolved struct {
	addrs []netip.Addr
	at    time.Time
}

// addrsOf returns the IP addresses of a host:port, sorted. It waits only for the first lookup, and keeps the last answer
// while lookups fail.
func (r *resolver) addrsOf(ctx context.Context, meshAddr string) []netip.Addr {
	last, known := r.last(meshAddr)
	if known && time.Since(last.at) < resolvedLife {
		return last.addrs
	}
	done := r.lookups.DoChan(meshAddr, func() (any, error) {
		addrs, err := lookUp(context.WithoutCancel(ctx), meshAddr)
		if err != nil {
			addrs = last.addrs
		}
		r.known.Store(meshAddr, resolved{addrs, time.Now()})
		return nil, err
	})
	if known {
		return last.addrs
	}
	<-done
	first, _ := r.last(meshAddr)
	return first.addrs
}

func (r *resolver) last(meshAddr string) (resolved, bool) {
	stored, _ := r.known.Load(meshAddr)
	last, known := stored.(resolved)
	return last, known
}

func lookUp(ctx context.Context, meshAddr string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	host, _, _ := net.SplitHostPort(meshAddr)
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	for i := range addrs {
		addrs[i] = addrs[i].Unmap()
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs, err
}
