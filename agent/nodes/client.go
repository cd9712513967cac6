// Package nodes connects an agent to the cluster. It knows the nodes, chooses the best
// one and sends requests to it. It must never interpret the answers.
package nodes

import (
	"context"
	"crypto/rand"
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
	"redflag/internal/outbound"
	"redflag/internal/telemetry"
	"redflag/trust/pki"
)

const (
	// CallTimeout bounds one request to one node. A node that lags behind the cluster may
	// take a second before it says so.
	CallTimeout = 15 * time.Second
	// idleConn is longer than the usual poll interval, because a new connection costs a
	// node many times as much as a poll. A node with too many connections closes some.
	idleConn = 3 * time.Minute
)

// Client sends requests to one node at a time, the best one first. It is safe for
// concurrent use.
type Client struct {
	Nodes   *List
	dialer  *outbound.Dialer
	http    *http.Client
	log     hclog.Logger
	Timeout time.Duration // of one request to one node

	instance string // random; names this process to the nodes

	rttNode  string // ID of the node that RoundTrip uses
	rttSince time.Time
}

// NewClient returns a client for the nodes in list. It calls conf for each new
// connection.
func NewClient(list *List, conf func(addr string) *tls.Config, log hclog.Logger) *Client {
	dialer := list.Dialer(log)
	return &Client{Nodes: list, dialer: dialer, http: httpClient(dialer, conf, log), log: log, Timeout: CallTimeout, instance: rand.Text()}
}

// httpClient returns a client for HTTP/1.1 whose connections stay open between polls. It
// calls conf for each new connection, because the credentials may have been renewed.
func httpClient(dialer *outbound.Dialer, conf func(addr string) *tls.Config, log hclog.Logger) *http.Client {
	var intercepted sync.Map // addresses whose interception is in the log
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		c, err := pki.Resume(conf(addr), func(conf *tls.Config) (c *tls.Conn, err error) {
			err = Secure(ctx, dialer, addr, func(ctx context.Context, raw net.Conn) error {
				c, err = pki.Handshake(ctx, raw, conf)
				return err
			})
			return c, err
		})
		if api.CodeOf(err) == api.CodeUnavailable { // a failed poll logs only the error of the last node
			if _, logged := intercepted.LoadOrStore(addr, true); !logged {
				log.Warn("connection to a node intercepted", "addr", addr, telemetry.KeyError, err)
			}
		}
		if err != nil {
			return nil, err // not a *tls.Conn that is nil
		}
		intercepted.Delete(addr)
		return c, nil
	}
	return &http.Client{Transport: &http.Transport{
		DialTLSContext:      dial,
		MaxIdleConnsPerHost: 1,
		MaxIdleConns:        4,
		IdleConnTimeout:     idleConn,
		DisableCompression:  true,
	}}
}

// Close closes the idle connections.
func (m *Client) Close() { m.http.CloseIdleConnections() }

// client returns an API client for one node.
func (m *Client) client(n api.NodeAddr) *api.Client {
	c := api.MemberClient(m.http, "https://"+n.Addr)
	c.Instance = m.instance
	return c
}

// Try calls the nodes in order of preference until one call succeeds. It tries the next
// node only if movesOn approves of the error. Once it has reached a node, the others get only
// shortPatience to connect: while a region is cut off, waiting for them would keep the agent from its own
// node for minutes. Trials find the nodes behind slow links.
func (m *Client) Try(ctx context.Context, movesOn func(error) bool, call func(context.Context, api.NodeAddr, *api.Client) error) error {
	err := error(api.Errorf(api.CodeUnavailable, "no node is known").WithHint("pass --node host:port"))
	reached := false
	for _, n := range m.Nodes.Ranked() {
		if left := m.Nodes.closedFor(n); left > 0 {
			closed := api.Errorf(api.CodeRateLimited, "node %s accepts no requests for another %s", n.ID, left.Round(time.Second))
			closed.RetryAfter = api.Duration(left)
			err = closed
			continue
		}
		var connected bool
		if connected, err = m.attempt(ctx, n, reached, call); err == nil {
			if c, changed := m.Nodes.succeeded(n); changed {
				m.logChoice(ctx, c)
			}
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !movesOn(err) {
			return err
		}
		reached = reached || connected
		m.Nodes.failed(n, err, RetryAfter(err))
		telemetry.For(ctx, m.log).Debug("request failed, trying the next node", telemetry.KeyNode, n.ID, "addr", n.Addr, telemetry.KeyError, err)
	}
	return err
}

// Call sends one request to n. Its timeout grows after failures, like the connection timeout.
func (m *Client) Call(ctx context.Context, n api.NodeAddr, call func(context.Context, api.NodeAddr, *api.Client) error) error {
	_, err := m.attempt(ctx, n, false, call)
	return err
}

// attempt is Call, and reports whether it had a connection. With hurry it gives up if it has none after shortPatience.
func (m *Client) attempt(ctx context.Context, n api.NodeAddr, hurry bool, call func(context.Context, api.NodeAddr, *api.Client) error) (bool, error) {
	times := max(1, int(m.Nodes.Patience(n.Addr)/outbound.DefaultPatience))
	ctx, cancel := context.WithTimeout(ctx, time.Duration(times)*m.Timeout)
	defer cancel()
	var connected atomic.Bool
	var gaveUp atomic.Bool
	if hurry {
		defer time.AfterFunc(shortPatience, func() {
			if !connected.Load() {
				gaveUp.Store(true)
				cancel()
			}
		}).Stop()
	}
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	err := call(httptrace.WithClientTrace(ctx, trace), n, m.client(n))
	if connected.Load() && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		m.dialer.Stalled(n.Addr)
	}
	if err != nil && gaveUp.Load() {
		err = api.Errorf(api.CodeUnavailable, "no connection to %s within %s", n.Addr, shortPatience).
			WithHint("check that the node is running, and can be reached from this machine")
	}
	return connected.Load(), err
}

// Announce sends an announce to the tracker of the best node.
func (m *Client) Announce(ctx context.Context, infoHash string, req api.AnnounceRequest) (resp api.AnnounceResponse, err error) {
	err = m.Try(ctx, OtherNodeMayHelp, func(ctx context.Context, _ api.NodeAddr, c *api.Client) error {
		resp = api.AnnounceResponse{}
		return c.Do(ctx, http.MethodPost, "/v1/swarm/"+infoHash+"/announce", req, &resp)
	})
	return resp, err
}

// Metadata fetches a file of the TUF repository.
func (m *Client) Metadata(ctx context.Context, name string, maxLength int64) (b []byte, err error) {
	err = m.Try(ctx, OtherNodeMayHelp, func(ctx context.Context, _ api.NodeAddr, c *api.Client) error {
		b, err = c.Raw(ctx, "/v1/tuf/"+name, maxLength)
		return err
	})
	return b, err
}

// RetryAfter returns how long the node that answered with err accepts no requests, or 0.
func RetryAfter(err error) time.Duration {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return min(max(0, time.Duration(e.RetryAfter)), maxRetryAfter)
	}
	return 0
}

// maxRetryAfter bounds the wait that a node can demand.
const maxRetryAfter = 10 * time.Minute

// AnyFailure makes Try continue after every error.
func AnyFailure(error) bool { return true }

// OtherNodeMayHelp makes Try continue after errors that are due to the state of one node.
func OtherNodeMayHelp(err error) bool {
	switch api.CodeOf(err) {
	case api.CodeUnavailable, api.CodeBehind, api.CodeIndeterminate, api.CodeInternal, api.CodeRateLimited:
		return true
	default:
		return false
	}
}
