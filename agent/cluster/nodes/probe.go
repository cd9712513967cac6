package nodes

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/net/meter"
)

// Polled says that a poll has succeeded.
func (m *Client) Polled() {
	select {
	case m.polled <- struct{}{}:
	default:
	}
}

// RetryFailed follows successful polls with trial requests to the failed nodes that the agent would rather
// use, until ctx ends. While polls fail, they try all nodes themselves.
func (m *Client) RetryFailed(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.polled:
		}
		for range trialsNeeded {
			due := m.Nodes.onTrial()
			for _, n := range due {
				m.trial(ctx, n)
			}
			if len(due) == 0 || !backoff.Sleep(ctx, trialGap) {
				break
			}
		}
	}
}

func (m *Client) trial(ctx context.Context, n api.NodeAddr) {
	err := m.Call(ctx, n, func(ctx context.Context, n api.NodeAddr, c *api.Client) error {
		return m.Measure(ctx, n, func(ctx context.Context) error {
			return c.Do(ctx, http.MethodGet, "/v1/health", nil, nil)
		})
	})
	if err == nil {
		m.Nodes.answered(n)
	} else if ctx.Err() == nil {
		m.Nodes.trialFailed(n, err)
	}
}

// errNewConnection says that there is no measurement, because the time includes a
// handshake.
var errNewConnection = errors.New("the connection was not open yet")

// rttNodeFor is how long Probe stays with a node. After each change the agent has to
// learn the round trip without load again, and under load the measured order of the nodes
// is random.
const rttNodeFor = 10 * time.Minute

// Probe measures the round trip to a near node under the current load of the link.
// The result does not affect the choice of nodes. Only one goroutine may call it.
func (m *Client) Probe(ctx context.Context) (d meter.Delay, err error) {
	n, ok := m.Nodes.healthy(m.rttNode)
	if !ok || time.Since(m.rttSince) > rttNodeFor {
		nodes := m.Nodes.Ranked()
		if len(nodes) == 0 {
			return d, errNewConnection
		}
		n, m.rttSince = nodes[0], time.Now()
	}
	m.rttNode = n.ID
	d.To = n.ID
	if poll := m.pollRTT.Load(); poll != nil && poll.to == n.ID { // the first of a transfer has seen the empty link
		d.Least = poll.took
	}
	reused := false
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) { reused = i.Reused }})
	err = m.Call(ctx, n, func(ctx context.Context, _ api.NodeAddr, c *api.Client) error {
		began := time.Now()
		err := c.Do(ctx, http.MethodGet, "/v1/health", nil, nil)
		d.Took = time.Since(began)
		return err
	})
	if err == nil && !reused {
		err = errNewConnection
	}
	return d, err
}

// roundTrip is a measurement with the ID of its node.
type roundTrip struct {
	to   string
	took time.Duration
}

// Measure makes one request to n and records its round trip, without the time for a new connection.
func (m *Client) Measure(ctx context.Context, n api.NodeAddr, request func(context.Context) error) error {
	var sent atomic.Pointer[time.Time]
	err := request(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { sent.Store(new(time.Now())) }}))
	if at := sent.Load(); err == nil && at != nil {
		took := time.Since(*at)
		m.Nodes.rtt.Observe(n.ID, took)
		if n.ID == m.Nodes.inUse().ID {
			m.pollRTT.Store(&roundTrip{n.ID, took})
		}
	}
	return err
}
