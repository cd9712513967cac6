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
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/outbound"
	"redflag/internal/net/sockets"
	"redflag/internal/wire/shortpoll"
)

const (
	// CallTimeout bounds one request to one node. A node that lags behind the cluster may
	// take a second before it says so.
	CallTimeout = 15 * time.Second
)

// Client sends requests to one node at a time, the best one first. It is safe for
// concurrent use.
type Client struct {
	Nodes   *List
	dialer  *outbound.Dialer
	http    *http.Client
	log     hclog.Logger
	Timeout time.Duration // of one request to one node

	transport *transport
	instance  string // random; names this process to the nodes

	inUse   chan struct{}             // held by the request that uses the open connection
	polled  chan struct{}             // signalled after each successful poll
	pollRTT atomic.Pointer[roundTrip] // of the last poll

	rttNode  string // ID of the node that Probe uses
	rttSince time.Time
}

// NewClient returns a client for the nodes in list. It calls conf for each new
// connection.
func NewClient(list *List, conf func(addr string) *tls.Config, log hclog.Logger) *Client {
	dialer := list.Dialer(log)
	transport := newTransport(dialer, conf, log)
	return &Client{
		Nodes: list, dialer: dialer, transport: transport, http: &http.Client{Transport: transport}, log: log, Timeout: CallTimeout,
		instance: rand.Text(), polled: make(chan struct{}, 1), inUse: make(chan struct{}, 1),
	}
}

// OmitInstance is for a process that polls once beside the running agent. If it named itself, the nodes would take
// it for a copy of the machine. It must be called before the first request.
func (m *Client) OmitInstance() { m.instance = "" }

// Close closes the idle connections.
func (m *Client) Close() { m.http.CloseIdleConnections() }

// client returns an API client for one node.
func (m *Client) client(n api.NodeAddr) *api.Client {
	c := api.MemberClient(m.http, "https://"+n.Addr)
	c.Instance = m.instance
	return c
}

// ForPolls returns c, a client that Try has passed for n, for a shortpoll.Sender.
func (m *Client) ForPolls(n api.NodeAddr, c *api.Client) shortpoll.Client {
	return polled{c, m.dialer, n.Addr}
}

type polled struct {
	*api.Client
	dialer *outbound.Dialer
	addr   string
}

// Plain implements shortpoll.Client.
func (p polled) Plain(ctx context.Context) (net.Conn, error) {
	conn, err := p.dialer.DialContext(ctx, "tcp", p.addr)
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "cannot reach %s: %v", p.addr, err)
	}
	if trace := httptrace.ContextClientTrace(ctx); trace != nil && trace.GotConn != nil { // for attempt and Measure
		trace.GotConn(httptrace.GotConnInfo{Conn: conn})
	}
	return conn, nil
}

// Try calls the nodes in order of preference until one call succeeds. It tries the next
// node only if movesOn approves of the error. Once it has reached a node, the others get only
// shortPatience to connect: while a region is cut off, waiting for them would keep the agent from its own
// node for minutes. Trials find the nodes behind slow links.
func (m *Client) Try(ctx context.Context, movesOn func(error) bool, call func(context.Context, api.NodeAddr, *api.Client) error) error {
	err := error(api.Errorf(api.CodeUnavailable, "no node is known").WithHint("pass --node host:port"))
	reached := false
	var denied error // says more than that the nodes after it are down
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
		if reached = reached || connected; api.CodeOf(err) == api.CodeDenied {
			denied = err
		}
		m.Nodes.failed(n, err, RetryAfter(err))
		telemetry.For(ctx, m.log).Debug("request failed, trying the next node", telemetry.KeyNode, n.ID, "addr", n.Addr, telemetry.KeyError, err)
	}
	if denied != nil && api.CodeOf(err) != api.CodeBehind {
		return denied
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
	defer m.awaitConnection(ctx)()
	times := max(1, int(m.Nodes.usualPatience(n.Addr)/outbound.DefaultPatience))
	ctx, cancel := context.WithTimeout(ctx, sockets.Patience(time.Duration(times)*m.Timeout, m.Nodes.RoundTrip()))
	defer cancel()
	var connected atomic.Bool
	var gaveUp, refused atomic.Bool
	if hurry {
		defer time.AfterFunc(shortPatience, func() {
			if !connected.Load() {
				gaveUp.Store(true)
				cancel()
			}
		}).Stop()
	}
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	err := call(httptrace.WithClientTrace(context.WithValue(ctx, refusedKey{}, &refused), trace), n, m.client(n))
	if connected.Load() && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		m.dialer.Stalled(n.Addr)
	}
	if err != nil && gaveUp.Load() {
		err = api.Errorf(api.CodeUnavailable, "no connection to %s within %s", n.Addr, shortPatience).
			WithHint("check that the node is running, and can be reached from this machine")
	}
	if err != nil && refused.Load() {
		err = RevokedError{api.Errorf(api.CodeDenied, "node %s refuses this agent's certificate", n.ID).WithHint("if the agent was revoked, enrol it again with a new key")}
	}
	return connected.Load(), err
}

// awaitConnection waits for the request that is using the open connection, but no longer than a second connection would
// take. Its handshake costs more bytes than most requests. The caller must call done.
func (m *Client) awaitConnection(ctx context.Context) (done func()) {
	const handshakeTrips = 3
	select {
	case m.inUse <- struct{}{}:
		return func() { <-m.inUse }
	case <-time.After(min(handshakeTrips*m.Nodes.RoundTrip(), CallTimeout)):
	case <-ctx.Done():
	}
	return func() {}
}

// RevokedError says that a node refuses the agent's connections, as it does after a revocation.
type RevokedError struct{ error }

// Unwrap returns an error with api.CodeDenied.
func (e RevokedError) Unwrap() error { return e.error }

// Announce sends an announce to the tracker of the best node.
func (m *Client) Announce(ctx context.Context, infoHash string, req api.AnnounceRequest) (resp api.AnnounceResponse, err error) {
	err = m.Try(ctx, OtherNodeMayHelp, func(ctx context.Context, _ api.NodeAddr, c *api.Client) error {
		resp = api.AnnounceResponse{}
		return c.Do(m.sparing(ctx), http.MethodPost, "/v1/swarm/"+infoHash+"/announce", req, &resp)
	})
	return resp, err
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
