package fetch

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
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

// reach records which nodes have left a request unanswered, and probes each of them until it answers again. So a single small
// packet at a time tests the link, however many files wait. It is safe for concurrent use.
type reach struct {
	// connect opens and closes a connection to a node, and greet sends it a small request.
	connect, greet func(ctx context.Context, addr string) error
	ctx            context.Context //nolint:containedctx // of the probes, which outlive the request that has failed
	log            hclog.Logger

	mu     sync.Mutex
	silent map[string]*silentNode // by address
}

type silentNode struct {
	since  time.Time
	wanted time.Time // when a download last needed it
	stop   context.CancelFunc
}

// markSilent records that a node has not answered, and starts to probe it.
func (r *reach) markSilent(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.silent[addr] != nil {
		return
	}
	r.log.Warn("node does not respond", "addr", addr)
	ctx, stop := context.WithCancel(r.ctx)
	n := &silentNode{since: time.Now(), wanted: time.Now(), stop: stop}
	r.silent[addr] = n
	go r.probeUntilAnswer(ctx, addr, n)
}

// markAnswering records that a node is no longer silent, and stops probing it.
func (r *reach) markAnswering(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := r.silent[addr]; n != nil {
		n.stop()
		delete(r.silent, addr)
	}
}

// silentSince returns the time at which a node stopped answering, or zero if the node answers. Each call also keeps the
// background probes of a silent node running.
func (r *reach) silentSince(addr string) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.silent[addr]
	if n == nil {
		return time.Time{}
	}
	n.wanted = time.Now()
	return n.since
}

// probeUntilAnswer keeps trying to connect to a silent node, until the node answers or no download needs the node. A new try
// starts without waiting for the last one, because TCP resends a lost packet at ever longer intervals.
func (r *reach) probeUntilAnswer(ctx context.Context, addr string, n *silentNode) {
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
func (r *reach) isWanted(n *silentNode) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(n.wanted) < interestTime
}

// watchingTransport is an HTTP transport that records in reach which nodes answer and which do not.
type watchingTransport struct {
	http.RoundTripper
	reach *reach
}

// RoundTrip implements http.RoundTripper.
func (w watchingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := w.RoundTripper.RoundTrip(r)
	if err == nil {
		w.reach.markAnswering(r.URL.Host)
		return resp, nil
	}
	if cause := context.Cause(r.Context()); cause != nil && !errors.Is(cause, contentstore.ErrStalled) { // the caller has gone
		return nil, err
	}
	w.CloseIdleConnections()       // the idle connections use the same broken link
	w.reach.markSilent(r.URL.Host) //nolint:contextcheck // the probes outlive the request
	return nil, noLinkf("no node answers: %v", err)
}

// CloseIdleConnections closes the idle connections of the wrapped transport. http.Client calls it.
func (w watchingTransport) CloseIdleConnections() {
	(&http.Client{Transport: w.RoundTripper}).CloseIdleConnections()
}

// nodeClient returns a client for the node at an address.
func (f *Fetcher) nodeClient(addr string) *api.Client {
	return api.MemberClient(f.http, "https://"+addr)
}

// connect opens a TCP connection to a node and closes it again, to test whether the node can be reached.
func (f *Fetcher) connect(ctx context.Context, addr string) error {
	conn, err := f.cfg.Nodes.Dialer(nil).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

// pingNode sends a small request to a node, to test whether it answers. It asks for a file that does not exist, because any
// answer will do.
func (f *Fetcher) pingNode(ctx context.Context, addr string) error {
	ctx, watch := contentstore.WatchStall(ctx, f.cfg.Swarm.Patience)
	defer watch.Stop()
	return f.nodeClient(addr).Do(ctx, http.MethodGet, contentstore.PathContents+"/0/complete", nil, nil)
}

// usableNodes returns the IDs and addresses of the nodes of the region that are not silent, the best first.
func (f *Fetcher) usableNodes() iter.Seq2[string, string] {
	return func(yield func(id, addr string) bool) {
		for _, n := range f.cfg.Nodes.Sources() {
			if f.reach.silentSince(n.Addr).IsZero() && !yield(n.ID, n.Addr) {
				return
			}
		}
	}
}

// nodesSilentSince returns the time since which no node of the region has answered. It is zero if a node answers, or if the
// region has no nodes.
func (f *Fetcher) nodesSilentSince() (latest time.Time) {
	for _, n := range f.cfg.Nodes.Sources() {
		since := f.reach.silentSince(n.Addr)
		if since.IsZero() {
			return since
		}
		if since.After(latest) {
			latest = since
		}
	}
	return latest
}

// allNodesSilent reports whether no node of the region answers, which mostly means that the link is lost.
func (f *Fetcher) allNodesSilent() bool { return !f.nodesSilentSince().IsZero() }

// checkLink sends a request to find out whether a node answers. It returns nil if one does, or if the region has none.
func (f *Fetcher) checkLink(ctx context.Context) error {
	_, _, _ = f.checking.Do("", func() (any, error) {
		for _, addr := range f.usableNodes() {
			if !isInterruption(f.pingNode(ctx, addr)) {
				break
			}
		}
		return struct{}{}, nil
	})
	if f.allNodesSilent() {
		return f.errNoNode()
	}
	return nil
}

// errNoNode returns the error for a request that no node can take, because none is known or all are silent.
func (f *Fetcher) errNoNode() error {
	if len(f.cfg.Nodes.Sources()) == 0 {
		return api.Errorf(api.CodeUnavailable, "no node of region %s is known", f.cfg.Region)
	}
	return noLinkf("no node answers in region %s", f.cfg.Region)
}

// noLinkf returns an error with the reason api.ReasonNoLink, which tells other processes that the link is lost.
func noLinkf(format string, args ...any) error {
	return api.Errorf(api.CodeUnavailable, format, args...).WithReason(api.ReasonNoLink)
}
