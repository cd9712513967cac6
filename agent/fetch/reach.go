package fetch

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/singleflight"

	"redflag/agent/cluster/nodes"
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

// reachability knows which nodes answer and whether the site's link works. It has the connections to the nodes, and makes the
// downloads of commands wait for a lost link. It is safe for concurrent use, and has no lock of its own: silent, outage and
// requests each have one, and none of the three is taken while another is held.
type reachability struct {
	region       string
	nodes        *nodes.List
	patience     func() time.Duration // how long a node may send nothing
	bytesInSwarm func(api.Content) int64
	jobs         *jobs

	http       *http.Client
	directHTTP *http.Client // for the large files that bypass the swarm
	requests   queue        // of requests to nodes, with the small files that they bring

	silent     silentNodes
	stopProbes context.CancelFunc
	checking   singleflight.Group // of checkLink
	outage     outage
}

// newReachability returns a reachability that assumes that every node answers. The caller must call stopProbes.
func newReachability(ctx context.Context, cfg Config, jobs *jobs, bytesInSwarm func(api.Content) int64, log hclog.Logger) *reachability {
	lifetime, stop := context.WithCancel(context.WithoutCancel(ctx))
	r := &reachability{
		region: cfg.Region, nodes: cfg.Nodes, patience: cfg.Swarm.Patience, bytesInSwarm: bytesInSwarm, jobs: jobs,
		requests: queue{speed: cfg.Limits.Speed, extra: 1}, stopProbes: stop,
	}
	r.silent = silentNodes{ctx: lifetime, connect: r.connect, greet: r.pingNode, log: log, byAddr: map[string]*silentNode{}}
	r.http = cfg.Swarm.HTTPClient(maxConns)
	r.http.Transport = watchingTransport{r.http.Transport, &r.silent}
	r.directHTTP = &http.Client{Transport: watchingTransport{cfg.Swarm.HTTPClient(maxConns).Transport, &r.silent}}
	return r
}

// nodeClient returns a client for the node at an address.
func (r *reachability) nodeClient(addr string) *api.Client {
	return api.MemberClient(r.http, "https://"+addr)
}

// connect opens a TCP connection to a node and closes it again, to test whether the node can be reached.
func (r *reachability) connect(ctx context.Context, addr string) error {
	conn, err := r.nodes.Dialer(nil).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

// pingNode sends a small request to a node, to test whether it answers. It asks for a file that does not exist, because any
// answer will do.
func (r *reachability) pingNode(ctx context.Context, addr string) error {
	ctx, watch := contentstore.WatchStall(ctx, r.patience)
	defer watch.Stop()
	return r.nodeClient(addr).Do(ctx, http.MethodGet, contentstore.PathContents+"/0/complete", nil, nil)
}

// usableNodes returns the IDs and addresses of the nodes of the region that are not silent, the best first.
func (r *reachability) usableNodes() iter.Seq2[string, string] {
	return func(yield func(id, addr string) bool) {
		for _, n := range r.nodes.Sources() {
			if r.silent.silentSince(n.Addr).IsZero() && !yield(n.ID, n.Addr) {
				return
			}
		}
	}
}

// nodesSilentSince returns the time since which no node of the region has answered. It is zero if a node answers, or if the
// region has no nodes.
func (r *reachability) nodesSilentSince() (latest time.Time) {
	for _, n := range r.nodes.Sources() {
		since := r.silent.silentSince(n.Addr)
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
func (r *reachability) allNodesSilent() bool { return !r.nodesSilentSince().IsZero() }

// checkLink sends a request to find out whether a node answers. It returns nil if one does, or if the region has none.
func (r *reachability) checkLink(ctx context.Context) error {
	_, _, _ = r.checking.Do("", func() (any, error) {
		for _, addr := range r.usableNodes() {
			if !isInterruption(r.pingNode(ctx, addr)) {
				break
			}
		}
		return struct{}{}, nil
	})
	if r.allNodesSilent() {
		return r.errNoNode()
	}
	return nil
}

// errNoNode returns the error for a request that no node can take, because none is known or all are silent.
func (r *reachability) errNoNode() error {
	if len(r.nodes.Sources()) == 0 {
		return api.Errorf(api.CodeUnavailable, "no node of region %s is known", r.region)
	}
	return noLinkf("no node answers in region %s", r.region)
}

// noLinkf returns an error with the reason api.ReasonNoLink, which tells other processes that the link is lost.
func noLinkf(format string, args ...any) error {
	return api.Errorf(api.CodeUnavailable, format, args...).WithReason(api.ReasonNoLink)
}
