// Package outbound connects this machine to hosts outside of its site: directly, or through
// the proxy that the environment names (https_proxy, http_proxy and no_proxy). It remembers
// which way worked, and uses small packets where large ones are lost.
//
// Machines of one site must never connect to each other through it.
package outbound

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/internal/base/secreturl"
	"redflag/internal/net/sockets"
)

// DefaultPatience is how long connecting may take when there is no other host to try. A
// resolver waits 5 s for a dead DNS server before it asks the next one, and a satellite link
// can have round trips of 3 s.
const DefaultPatience = 15 * time.Second

// Dialer opens connections. The zero value is ready to use. It is safe for concurrent use.
type Dialer struct {
	// Patience returns the time limit for connecting to addr, including name resolution. The same limit
	// applies again to the handshake. The default is DefaultPatience.
	Patience func(addr string) time.Duration
	// Proxy returns the proxy for a request; http.ProxyFromEnvironment by default. Direct
	// ignores all proxies.
	Proxy func(*http.Request) (*url.URL, error)
	// Control can refuse the address of each direct connection, as in net.Dialer. It is
	// optional.
	Control func(network, addr string, c syscall.RawConn) error
	// Uploads says that connections carry more data to the host than it may read at once.
	Uploads bool
	// Logger receives a line when the route to a host changes. It is optional.
	Logger  hclog.Logger
	Sockets sockets.Network // optional
}

// Direct is a value for Dialer.Proxy that never uses a proxy.
func Direct(*http.Request) (*url.URL, error) { return nil, nil } //nolint:nilnil // nil means no proxy

// DialContext opens a connection to addr, a host:port. If the proxy fails, it tries a direct connection:
// the host may be inside the site although no_proxy does not list it.
func (d *Dialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	proxy, err := d.ProxyFor(addr)
	if err != nil {
		return nil, err
	}
	if proxy == nil {
		return d.connect(ctx, network, addr, addr)
	}
	through := func() (net.Conn, error) { return d.tunnel(ctx, proxy, addr) }
	without := func() (net.Conn, error) { return d.connect(ctx, network, addr, addr) }
	if wayTo(addr).withoutProxy {
		if conn, err := without(); err == nil || ctx.Err() != nil {
			return conn, err
		}
	}
	conn, err := through()
	if err == nil {
		if change(addr, func(w *way) { w.withoutProxy, w.known = false, true }) {
			d.log("connected through a proxy", "addr", addr, "proxy", secreturl.From(proxy))
		}
		return conn, nil
	}
	if ctx.Err() != nil || wayTo(addr).withoutProxy {
		return nil, err
	}
	conn, direct := without()
	if direct != nil {
		return nil, fmt.Errorf("%w; without the proxy: %w", err, direct)
	}
	if change(addr, func(w *way) { w.withoutProxy, w.known = true, true }) {
		d.log("connected without the proxy, which failed: add the host to no_proxy", "addr", addr, "error", err.Error())
	}
	return conn, nil
}

// Secure connects to addr and performs a handshake on the connection, which has a time limit
// of its own. If the handshake times out, the next connection to addr uses small packets.
func (d *Dialer) Secure(ctx context.Context, addr string, handshake func(context.Context, net.Conn) error) error {
	raw, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, d.patience(addr))
	defer cancel()
	if err := handshake(ctx, raw); err != nil {
		_ = raw.Close()
		if isTimeout(err) {
			d.Stalled(addr)
			return fmt.Errorf("connected, but the handshake took too long: %w", err)
		}
		return err
	}
	return nil
}

// Stalled records that a connection to addr was made, but that no answer came in time. Large packets are
// lost if a tunnel carries only small ones and a firewall drops the messages that report this. Later
// connections to addr therefore use small packets for smallTime.
func (d *Dialer) Stalled(addr string) {
	was := wayTo(addr).small()
	change(addr, func(w *way) { w.smallUntil = time.Now().Add(smallTime) })
	if !was {
		d.log("no answer on an open connection, trying small packets: a tunnel on the way may have a smaller MTU", "addr", addr)
	}
}

// connect opens a TCP connection to via, on the way to the host at addr.
func (d *Dialer) connect(ctx context.Context, network, via, addr string) (net.Conn, error) {
	small := wayTo(addr).small()
	control := func(network, address string, c syscall.RawConn) error {
		if d.Control != nil {
			if err := d.Control(network, address, c); err != nil {
				return err
			}
		}
		if small {
			return useSmallSegments(c)
		}
		return nil
	}
	conn, err := sockets.Dial(ctx, d.Sockets, &net.Dialer{Timeout: d.patience(addr), Control: control}, network, via)
	if err != nil {
		return nil, err
	}
	detectLoss(conn, d.Uploads || via != addr)
	return conn, nil
}

// ProxyFor returns the proxy for a host:port, or nil.
func (d *Dialer) ProxyFor(addr string) (*url.URL, error) {
	find := d.Proxy
	if find == nil {
		find = http.ProxyFromEnvironment
	}
	proxy, err := find(&http.Request{URL: &url.URL{Scheme: "https", Host: addr}})
	if err != nil { // do not wrap err: it contains the password
		return nil, errors.New("https_proxy is not the URL of a proxy: write http://HOST:PORT")
	}
	return proxy, nil
}

func (d *Dialer) patience(addr string) time.Duration {
	if d.Patience == nil {
		return DefaultPatience
	}
	return d.Patience(addr)
}

func (d *Dialer) log(message string, facts ...any) {
	if d.Logger != nil {
		d.Logger.Info(message, facts...)
	}
}

func isTimeout(err error) bool {
	t, ok := errors.AsType[net.Error](err)
	return ok && t.Timeout()
}
