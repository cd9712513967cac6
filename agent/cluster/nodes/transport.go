package nodes

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/outbound"
	"redflag/internal/net/sockets"
	"redflag/internal/wire/shortpoll"
	"redflag/trust/pki"
)

const (
	// idleConn is longer than any time for which a node keeps a connection open until the next poll.
	idleConn = 7 * time.Minute
	// keepAlive is the silence that even a hasty router allows. Keep-alives at this interval cost 9 MB a
	// month, so they are sent only where a router was found to forget, for keepAliveFor. Then the agent tries
	// without them again: the cause may have been an outage, or another network.
	keepAlive    = 25 * time.Second
	keepAliveFor = 6 * time.Hour
)

// transport carries HTTP/1.1 to nodes, over connections that stay open between polls.
type transport struct {
	http.Transport
	dialer *outbound.Dialer
	conf   func(addr string) *tls.Config // for each new connection, because the credentials may have been renewed
	log    hclog.Logger

	intercepted sync.Map     // addresses whose interception is in the log
	forgotten   atomic.Int64 // the Unix time at which a silent connection was last found dead
}

func newTransport(dialer *outbound.Dialer, conf func(addr string) *tls.Config, log hclog.Logger) *transport {
	t := &transport{dialer: dialer, conf: conf, log: log}
	t.Transport = http.Transport{DialTLSContext: t.dial, MaxIdleConnsPerHost: 1, MaxIdleConns: 4, IdleConnTimeout: idleConn, DisableCompression: true}
	return t
}

func (t *transport) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	probes := net.KeepAliveConfig{Enable: time.Since(time.Unix(t.forgotten.Load(), 0)) < keepAliveFor, Idle: keepAlive, Interval: keepAlive}
	c, err := pki.Resume(t.conf(addr), func(conf *tls.Config) (c *tls.Conn, err error) {
		err = Secure(ctx, t.dialer, addr, func(ctx context.Context, raw net.Conn) error {
			if sockets.KeepAlive(raw, probes); probes.Enable {
				time.AfterFunc(keepAliveFor, func() { sockets.KeepAlive(raw, net.KeepAliveConfig{}) })
			}
			c, err = pki.Handshake(ctx, raw, conf)
			return err
		})
		return c, err
	})
	if api.CodeOf(err) == api.CodeUnavailable { // a failed poll logs only the error of the last node
		if _, logged := t.intercepted.LoadOrStore(addr, true); !logged {
			t.log.Warn("connection to a node intercepted", "addr", addr, telemetry.KeyError, err)
		}
	}
	if err != nil {
		return nil, err // not a *tls.Conn that is nil
	}
	t.intercepted.Delete(addr)
	return c, nil
}

// RoundTrip implements http.RoundTripper. If a connection turns out dead after a silence, the request is
// sent again on a new one. All requests of an agent can be repeated.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	var afterSilence atomic.Bool // the request is on a connection that had been silent
	dead := func() {
		if afterSilence.Swap(false) {
			t.forgotten.Store(time.Now().Unix())
		}
	}
	req = req.Clone(httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		GetConn: func(string) { dead() },
		GotConn: func(c httptrace.GotConnInfo) {
			if afterSilence.Store(c.IdleTime > keepAlive); afterSilence.Load() {
				req.Header["Idempotency-Key"] = nil // http.Transport then repeats a POST, and sends no such header
			}
		},
	}))
	req.Header.Set("User-Agent", "") // nodes read neither of the two
	if req.Host = "n"; req.URL.Path == shortpoll.Path {
		req.Header.Del(api.HeaderInstance) // the node remembers it with the poll
	}
	resp, err := t.send(req)
	if err != nil {
		dead()
		if refused, ok := req.Context().Value(refusedKey{}).(*atomic.Bool); ok && isRefusal(err) {
			refused.Store(true)
		}
	}
	return resp, err
}

// refusedKey is the context key of an *atomic.Bool that is set if a node refuses the agent's certificate. With TLS 1.3 that
// looks like a lost answer to the caller.
type refusedKey struct{}

// isRefusal reports whether err is the alert with which a node refuses a revoked certificate. One that has
// expired, or is from an unknown CA, gets another.
func isRefusal(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error" && op.Err.Error() == "tls: bad certificate" // crypto/tls does not export the type
}
