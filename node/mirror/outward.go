package mirror

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"redflag/api"
	"redflag/internal/net/outbound"
	"redflag/internal/net/ratelimits"
	"redflag/internal/net/sockets"
	"redflag/p2p/socket"
)

// outward sends requests to hosts outside the cluster, within the node's caps: directly, or
// through the proxy that the node's environment names. It refuses addresses that the settings
// do not allow, and remembers the hosts that it cannot reach.
type outward struct {
	allowed func() api.Origins
	// direct checks the address of each connection, because a name can resolve differently each time.
	// proxied connects only to the proxy, and cannot see where the proxy connects.
	direct, proxied *http.Transport
	proxy           func(*http.Request) (*url.URL, error)
	reach           *reach
	// public returns an outward that connects to the public internet only.
	public func() *outward
}

// newOutward returns an outward with at most connsPerHost connections to each host.
func newOutward(n sockets.Network, allowed func() api.Origins, reach *reach, limits ratelimits.RateLimits, connsPerHost int) *outward {
	transport := func(d *outbound.Dialer) *http.Transport {
		return &http.Transport{
			DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
				raw, err := d.DialContext(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				wire := socket.Wrap(raw)
				limits.Limit(wire)
				return wire, nil
			},
			TLSHandshakeTimeout: originTimeout, ResponseHeaderTimeout: originTimeout,
			MaxConnsPerHost: connsPerHost, MaxIdleConnsPerHost: connsPerHost, IdleConnTimeout: time.Minute, DisableCompression: true,
		}
	}
	o := &outward{allowed: allowed, proxy: http.ProxyFromEnvironment, reach: reach}
	o.public = sync.OnceValue(func() *outward {
		public := newOutward(n, func() api.Origins { return api.Origins{} }, reach, limits, connsPerHost)
		public.proxy = o.proxy
		return public
	})
	o.direct = transport(&outbound.Dialer{Sockets: n, Proxy: outbound.Direct, Patience: reach.patience, Control: func(_, address string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if err != nil || !allowed().AllowsAddress(to.Addr()) {
			return notPublic(address)
		}
		return nil
	}})
	o.proxied = transport(&outbound.Dialer{Sockets: n, Proxy: outbound.Direct})
	o.proxied.Proxy = func(r *http.Request) (*url.URL, error) { return o.proxy(r) }
	return o
}

func notPublic(address string) error {
	return api.Errorf(api.CodeDenied, "the address %s is not on the public internet", address).
		WithHint("if the upstream repository is in your own network, add the address to the setting %s: redflag mirror origins --allow ADDRESS", api.SettingMirrorOrigins)
}

// RoundTrip implements http.RoundTripper.
func (o *outward) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := o.reach.check(r.URL, o.send); err != nil {
		return nil, err
	}
	resp, err := o.send(r)
	o.reach.record(r, err)
	return resp, err
}

// CloseIdleConnections is what http.Client.CloseIdleConnections looks for.
func (o *outward) CloseIdleConnections() {
	o.direct.CloseIdleConnections()
	o.proxied.CloseIdleConnections()
}

func (o *outward) send(r *http.Request) (*http.Response, error) {
	proxy, err := o.proxy(r)
	if err != nil { // do not return err: it contains the password
		return nil, api.Errorf(api.CodeUnavailable, "http_proxy or https_proxy of this node is not the URL of a proxy").WithHint("write http://HOST:PORT")
	}
	if proxy == nil {
		return o.direct.RoundTrip(r)
	}
	if err := o.checkName(r.Context(), r.URL); err != nil {
		return nil, err
	}
	resp, err := o.proxied.RoundTrip(r)
	if err == nil || r.Context().Err() != nil || r.Body != nil {
		return resp, err
	}
	// The host may be inside the site although no_proxy does not list it.
	if resp, direct := o.direct.RoundTrip(r); direct == nil {
		return resp, nil
	}
	return nil, err
}

// resolveWait is the timeout of a DNS look-up whose only purpose is to check a name.
const resolveWait = 2 * time.Second

// checkName checks a host before a proxy connects to it, because the proxy may also reach private
// networks. Behind a proxy, public names often cannot be resolved, so a name that does not resolve
// is refused only if the name itself indicates a private network.
func (o *outward) checkName(ctx context.Context, u *url.URL) error {
	host, allowed := u.Hostname(), o.allowed()
	if ip, err := netip.ParseAddr(host); err == nil {
		if allowed.AllowsAddress(ip) {
			return nil
		}
		return notPublic(host)
	}
	addresses, known := o.reach.addresses(host)
	if !known {
		ctx, cancel := context.WithTimeout(ctx, resolveWait)
		defer cancel()
		addresses, _ = net.DefaultResolver.LookupNetIP(ctx, "ip", host) // a failed look-up counts as no addresses
		o.reach.remember(host, addresses)
	}
	if len(addresses) == 0 && isPrivateName(host) && !allowed.Allows(u) {
		return notPublic(host)
	}
	for _, ip := range addresses {
		if !allowed.AllowsAddress(ip) {
			return notPublic(host + " (" + ip.String() + ")")
		}
	}
	return nil
}

// privateDomains are the last labels of names that are not on the public internet (RFC 6761,
// RFC 6762, RFC 8375, and the names that ICANN keeps free because companies use them).
var privateDomains = []string{"localhost", "local", "internal", "intranet", "private", "corp", "home", "lan", "arpa"}

func isPrivateName(host string) bool {
	labels := strings.Split(strings.ToLower(strings.TrimSuffix(host, ".")), ".")
	return len(labels) == 1 || slices.Contains(privateDomains, labels[len(labels)-1])
}

// isPublic reports whether a host is on the public internet. A host that does not resolve counts as public
// unless its name indicates otherwise: behind a proxy, public names often cannot be resolved.
func (o *outward) isPublic(ctx context.Context, host string) bool {
	u := &url.URL{Scheme: "https", Host: host}
	return o.public().checkName(ctx, u) == nil
}

// isUnreachable reports whether err means that no connection was possible, or that the host
// does not answer.
func isUnreachable(err error) bool {
	if _, refused := errors.AsType[*api.Error](err); refused {
		return false
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && (op.Op == "dial" || op.Op == "proxyconnect") {
		return true
	}
	t, ok := errors.AsType[net.Error](err)
	return ok && t.Timeout()
}
