package swarm

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"time"

	"redflag/agent/cluster/nodes"
	"redflag/api"
	"redflag/internal/net/meter"
	"redflag/internal/net/outbound"
	"redflag/internal/net/sockets"
	"redflag/p2p"
	"redflag/p2p/socket"
	"redflag/trust/pki"
)

// rangeTimeout bounds one request for a range, which takes two minutes at the lowest
// limit.
const rangeTimeout = 5 * time.Minute

// source downloads payloads from nodes over HTTPS when the swarm is too slow. It has its
// own connections, within the agent's limits. Its errors do not affect the choice of the
// node to poll.
type source struct {
	nodes  *nodes.List
	http   *http.Client
	limits *Limits
}

var _ p2p.Source = (*source)(nil)

func newSource(list *nodes.List, client *http.Client, limits *Limits) *source {
	return &source{nodes: list, limits: limits, http: client}
}

// rateLimited limits the traffic of a connection.
func rateLimited(raw net.Conn, limits *Limits) net.Conn {
	socket.WatchLink(raw)
	wire := socket.Wrap(raw)
	limits.limit(wire)
	return wire
}

// rateLimitedClient returns a client for nodes whose connections are within the limits, at most
// conns to each node.
func rateLimitedClient(cfg *Config, conns int) *http.Client {
	return &http.Client{Transport: patient{rateLimitedTransport(cfg, conns), cfg.patience}}
}

func rateLimitedTransport(cfg *Config, conns int) *http.Transport {
	creds, limits := cfg.Credentials, cfg.Limits
	dialer := &outbound.Dialer{Sockets: cfg.network(meter.Packages), Patience: func(string) time.Duration {
		return sockets.Patience(outbound.DefaultPatience, cfg.Nodes.Nodes.RoundTrip())
	}}
	dial := func(ctx context.Context, _, addr string) (conn net.Conn, err error) {
		err = nodes.Secure(ctx, dialer, addr, func(ctx context.Context, raw net.Conn) error {
			secure := tls.Client(rateLimited(raw, limits), creds.NodeClientTLS(pki.ALPNHTTP))
			conn = secure
			return secure.HandshakeContext(ctx)
		})
		if err != nil {
			return nil, err
		}
		return conn, nil
	}
	return &http.Transport{
		DialTLSContext: dial, MaxIdleConnsPerHost: conns, MaxConnsPerHost: conns, IdleConnTimeout: time.Minute, DisableCompression: true,
	}
}

// fallback returns the source in the form that a download needs.
func (s *source) fallback() *p2p.Fallback {
	return &p2p.Fallback{Source: s, Limits: s.limits.fallbackLimits}
}

// Info implements p2p.Source.
func (s *source) Info(ctx context.Context, infoHash string, limit int64) (b []byte, err error) {
	err = s.each(ctx, func(ctx context.Context, c *api.Client) error {
		b, err = c.Raw(ctx, "/v1/swarm/"+infoHash+"/info", limit)
		return err
	})
	return b, err
}

// Range implements p2p.Source.
func (s *source) Range(ctx context.Context, infoHash string, at int64, b []byte) error {
	return s.each(ctx, func(ctx context.Context, c *api.Client) error {
		return c.Range(ctx, "/v1/swarm/"+infoHash+"/data", at, b)
	})
}

// each tries the nodes in order until one succeeds.
func (s *source) each(ctx context.Context, call func(context.Context, *api.Client) error) error {
	err := error(api.Errorf(api.CodeUnavailable, "no node is known"))
	nodes := s.nodes.Ranked()
	if s.nodes.OnDemand() { // any other would send a second copy over the site's link
		nodes = s.nodes.Sources()
	}
	for _, n := range nodes {
		work, cancel := context.WithTimeout(ctx, rangeTimeout)
		err = call(work, api.MemberClient(s.http, "https://"+n.Addr))
		cancel()
		if err == nil || ctx.Err() != nil {
			break
		}
		err = fmt.Errorf("node %s: %w", n.ID, err)
	}
	return err
}

func (s *source) close() { s.http.CloseIdleConnections() }

// fallbackLimits returns the rate below which the swarm is too slow, and for how long it
// may be. The rate is at most half the download limit, because a limit is not the swarm's
// fault.
func (l *Limits) fallbackLimits() (patience time.Duration, least api.Rate) {
	l.mu.Lock()
	all := l.settings.Settings()
	l.mu.Unlock()
	least = all.Rate(api.SettingFallbackRate)
	if limit := l.download.Rate(); limit != api.Unlimited {
		least = min(least, limit/2)
	}
	patience = all.Duration(api.SettingFallbackAfter)
	if patience > 0 {
		patience = sockets.Patience(patience, l.meter.RoundTrip())
	}
	return patience, least
}
