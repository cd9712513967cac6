package fetch

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/internal/base/backoff"
	"redflag/p2p/contentstore"
)

const (
	// The pause between two probes of a silent node is its silence so far divided by probePauseDivisor, within these limits.
	shortestProbePause = 2 * time.Second
	longestProbePause  = 15 * time.Second
	probePauseDivisor  = 60
	// interestTime is how long the probes continue after a download last needed the node.
	interestTime = 30 * time.Second
)

// silentNodes records which nodes have left a request unanswered, and probes each of them until it answers again. So a single small
// packet at a time tests the link, however many files wait. It is safe for concurrent use.
type silentNodes struct {
	// connect opens and closes a connection to a node, and greet sends it a small request.
	connect, greet func(ctx context.Context, addr string) error
	ctx            context.Context //nolint:containedctx // of the probes, which outlive the request that has failed
	log            hclog.Logger

	mu     sync.Mutex // guards byAddr and its entries
	byAddr map[string]*silentNode
}

type silentNode struct {
	since  time.Time
	wanted time.Time // when a download last needed it
	stop   context.CancelFunc
}

// markSilent records that a node has not answered, and starts to probe it.
func (r *silentNodes) markSilent(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byAddr[addr] != nil {
		return
	}
	r.log.Warn("node does not respond", "addr", addr)
	ctx, stop := context.WithCancel(r.ctx)
	n := &silentNode{since: time.Now(), wanted: time.Now(), stop: stop}
	r.byAddr[addr] = n
	go r.probeUntilAnswer(ctx, addr, n)
}

// markAnswering records that a node is no longer silent, and stops probing it.
func (r *silentNodes) markAnswering(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := r.byAddr[addr]; n != nil {
		n.stop()
		delete(r.byAddr, addr)
	}
}

// silentSince returns the time at which a node stopped answering, or zero if the node answers. Each call also keeps the
// background probes of a silent node running.
func (r *silentNodes) silentSince(addr string) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.byAddr[addr]
	if n == nil {
		return time.Time{}
	}
	n.wanted = time.Now()
	return n.since
}

// probeUntilAnswer keeps trying to connect to a silent node, until the node answers or no download needs the node. A new try
// starts without waiting for the last one, because TCP resends a lost packet at ever longer intervals.
func (r *silentNodes) probeUntilAnswer(ctx context.Context, addr string, n *silentNode) {
	var greeting sync.Mutex // a handshake costs some kilobytes
	for r.isWanted(n) {
		go func() {
			if r.connect(ctx, addr) != nil || !greeting.TryLock() {
				return
			}
			defer greeting.Unlock()
			_ = r.greet(r.ctx, addr) //nolint:contextcheck // the answer ends ctx, and its connection should stay open
		}()
		if !backoff.Sleep(ctx, min(max(shortestProbePause, time.Since(n.since)/probePauseDivisor), longestProbePause)) {
			return
		}
	}
	r.markAnswering(addr)
}

// isWanted reports whether a download has recently asked about a silent node, so that it is still worth probing.
func (r *silentNodes) isWanted(n *silentNode) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(n.wanted) < interestTime
}

// watchingTransport is an HTTP transport that records which nodes answer and which do not.
type watchingTransport struct {
	http.RoundTripper
	silent *silentNodes
}

// RoundTrip implements http.RoundTripper.
func (w watchingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := w.RoundTripper.RoundTrip(r)
	if err == nil {
		w.silent.markAnswering(r.URL.Host)
		return resp, nil
	}
	if cause := context.Cause(r.Context()); cause != nil && !errors.Is(cause, contentstore.ErrStalled) { // the caller has gone
		return nil, err
	}
	w.CloseIdleConnections()        // the idle connections use the same broken link
	w.silent.markSilent(r.URL.Host) //nolint:contextcheck // the probes outlive the request
	return nil, noLinkf("no node answers: %v", err)
}

// CloseIdleConnections closes the idle connections of the wrapped transport. http.Client calls it.
func (w watchingTransport) CloseIdleConnections() {
	(&http.Client{Transport: w.RoundTripper}).CloseIdleConnections()
}
