package nodes

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"time"

	"redflag/api"
	"redflag/internal/backoff"
)

// probeInterval is the mean time between two probes. It is long because 100,000 agents
// already send 333 probes a second.
const probeInterval = 5 * time.Minute

// Probe measures the round trips to the other nodes in turn, so that a failover goes to
// the nearest one.
func (m *Client) Probe(ctx context.Context) error {
	for i := 0; ; i++ {
		if !backoff.Sleep(ctx, probeInterval/2+rand.N(probeInterval)) {
			return nil
		}
		if others := m.Nodes.Ranked(); len(others) > 1 {
			m.probe(ctx, others[1+i%(len(others)-1)])
		}
	}
}

// trialInterval is how often the agent checks whether a trial of a failed node is due.
const trialInterval = time.Second

// RetryFailed sends trial requests to failed nodes until they work again. Polls need not
// try them.
func (m *Client) RetryFailed(ctx context.Context) error {
	for backoff.Sleep(ctx, trialInterval) {
		for _, n := range m.Nodes.onTrial() {
			m.probe(ctx, n)
		}
	}
	return nil
}

func (m *Client) probe(ctx context.Context, n api.NodeAddr) {
	for range 2 { // the first opens the connection, the second is measured
		err := m.Call(ctx, n, func(ctx context.Context, n api.NodeAddr, c *api.Client) error {
			return m.Measure(ctx, n, func(ctx context.Context) error {
				return c.Do(ctx, http.MethodGet, "/v1/health", nil, nil)
			})
		})
		if err != nil {
			if ctx.Err() == nil {
				m.Nodes.trialFailed(n, err)
			}
			return
		}
	}
	m.Nodes.answered(n)
}

// errNewConnection says that there is no measurement, because the time includes a
// handshake.
var errNewConnection = errors.New("the connection was not open yet")

// rttNodeFor is how long RoundTrip stays with a node. After each change the agent has to
// learn the round trip without load again, and under load the measured order of the nodes
// is random.
const rttNodeFor = 10 * time.Minute

// RoundTrip measures the round trip to a near node under the current load of the link.
// The result does not affect the choice of nodes. Only one goroutine may call it.
func (m *Client) RoundTrip(ctx context.Context) (to string, took time.Duration, err error) {
	n, ok := m.Nodes.healthy(m.rttNode)
	if !ok || time.Since(m.rttSince) > rttNodeFor {
		nodes := m.Nodes.Ranked()
		if len(nodes) == 0 {
			return "", 0, errNewConnection
		}
		n, m.rttSince = nodes[0], time.Now()
	}
	m.rttNode = n.ID
	reused := false
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) { reused = i.Reused }})
	err = m.Call(ctx, n, func(ctx context.Context, _ api.NodeAddr, c *api.Client) error {
		began := time.Now()
		err := c.Do(ctx, http.MethodGet, "/v1/health", nil, nil)
		took = time.Since(began)
		return err
	})
	if err == nil && !reused {
		err = errNewConnection
	}
	return n.ID, took, err
}

// Measure makes one request to n and records its round trip. It ignores requests that had
// to open a connection, because a handshake takes two more round trips.
func (m *Client) Measure(ctx context.Context, n api.NodeAddr, request func(context.Context) error) error {
	reused := false
	trace := &httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) { reused = i.Reused }}
	began := time.Now()
	err := request(httptrace.WithClientTrace(ctx, trace))
	if err == nil && reused {
		m.Nodes.rtt.Observe(n.ID, time.Since(began))
	}
	return err
}
