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
	"redflag/internal/backoff"
	"redflag/internal/registry"
	"redflag/p2p/contentstore"
)

const (
	// A silent node is called every quickKnock at first. The pause grows to 1/knockShare of its silence, up to slowKnock.
	quickKnock = 2 * time.Second
	slowKnock  = 15 * time.Second
	knockShare = 60
	// interestTime is how long the calls go on after the last fetch has looked for the node.
	interestTime = 30 * time.Second
)

// reach knows which nodes have left a request unanswered, and calls those until they answer again. So one small
// packet at a time looks for the link, however many files wait. It is safe for concurrent use.
type reach struct {
	// connect opens and closes a connection to a node, and greet sends it a small request.
	connect, greet func(ctx context.Context, addr string) error
	ctx            context.Context //nolint:containedctx // of the calls, which outlive the request that has failed
	log            hclog.Logger

	mu     sync.Mutex
	silent map[string]*silentNode // by address
}

type silentNode struct {
	since  time.Time
	wanted time.Time // when a fetch last looked for it
	stop   context.CancelFunc
}

// failed records that a node has not answered.
func (r *reach) failed(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.silent[addr] != nil {
		return
	}
	r.log.Warn("node does not respond", "addr", addr)
	ctx, stop := context.WithCancel(r.ctx)
	n := &silentNode{since: time.Now(), wanted: time.Now(), stop: stop}
	r.silent[addr] = n
	go r.knock(ctx, addr, n)
}

// clear lets fetches use a node again.
func (r *reach) clear(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := r.silent[addr]; n != nil {
		n.stop()
		delete(r.silent, addr)
	}
}

// silentSince returns since when a node does not answer, or zero.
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

// knock calls a node until it answers, or no fetch needs it. The calls overlap, because TCP repeats a lost one ever more slowly.
func (r *reach) knock(ctx context.Context, addr string, n *silentNode) {
	var greeting sync.Mutex // a handshake costs some kilobytes
	for r.isWanted(n) {
		go func() {
			if r.connect(ctx, addr) != nil || !greeting.TryLock() {
				return
			}
			defer greeting.Unlock()
			_ = r.greet(r.ctx, addr) //nolint:contextcheck // the answer ends ctx, and its connection should stay open
		}()
		if !backoff.Sleep(ctx, min(max(quickKnock, time.Since(n.since)/knockShare), slowKnock)) {
			return
		}
	}
	r.clear(addr)
}

func (r *reach) isWanted(n *silentNode) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(n.wanted) < interestTime
}

// watched tells reach which nodes answer.
type watched struct {
	http.RoundTripper
	reach *reach
}

// RoundTrip implements http.RoundTripper.
func (w watched) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := w.RoundTripper.RoundTrip(registry.Authorize(r))
	if err == nil {
		w.reach.clear(r.URL.Host)
		return resp, nil
	}
	if cause := context.Cause(r.Context()); cause != nil && !errors.Is(cause, contentstore.ErrStalled) { // the caller has gone
		return nil, err
	}
	w.CloseIdleConnections()   // they have used the same link
	w.reach.failed(r.URL.Host) //nolint:contextcheck // the calls outlive the request
	return nil, api.Errorf(api.CodeUnavailable, "%v: %v", contentstore.ErrNoLink, err)
}

// CloseIdleConnections is what http.Client.CloseIdleConnections looks for.
func (w watched) CloseIdleConnections() {
	(&http.Client{Transport: w.RoundTripper}).CloseIdleConnections()
}

func (m *Mirror) node(addr string) *api.Client { return api.MemberClient(m.http, "https://"+addr) }

// connect is reach.connect.
func (m *Mirror) connect(ctx context.Context, addr string) error {
	conn, err := m.cfg.Nodes.Dialer(nil).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

// greet is reach.greet. It asks for a file that does not exist: any answer will do.
func (m *Mirror) greet(ctx context.Context, addr string) error {
	ctx, watch := contentstore.WatchStall(ctx, m.cfg.Swarm.Patience)
	defer watch.Stop()
	return m.node(addr).Do(ctx, http.MethodGet, contentstore.PathContents+"/0/complete", nil, nil)
}

// usableNodes returns the IDs and addresses of the nodes of the region that are not silent, the best first.
func (m *Mirror) usableNodes() iter.Seq2[string, string] {
	return func(yield func(id, addr string) bool) {
		for _, n := range m.cfg.Nodes.Sources() {
			if m.reach.silentSince(n.Addr).IsZero() && !yield(n.ID, n.Addr) {
				return
			}
		}
	}
}

// lostSince returns since when all nodes of the region are silent. It is zero if one is not, or if the region has none.
func (m *Mirror) lostSince() (latest time.Time) {
	for _, n := range m.cfg.Nodes.Sources() {
		since := m.reach.silentSince(n.Addr)
		if since.IsZero() {
			return since
		}
		if since.After(latest) {
			latest = since
		}
	}
	return latest
}

func (m *Mirror) lost() bool { return !m.lostSince().IsZero() }

// checkLink sends a request to find out whether a node answers. It returns nil if one does, or if the region has none.
func (m *Mirror) checkLink(ctx context.Context) error {
	_, _, _ = m.checking.Do("", func() (any, error) {
		for _, addr := range m.usableNodes() {
			if !interrupted(m.greet(ctx, addr)) {
				break
			}
		}
		return struct{}{}, nil
	})
	if m.lost() {
		return m.errNoNode()
	}
	return nil
}

// errNoNode returns the error of a request for which usableNodes has no node.
func (m *Mirror) errNoNode() error {
	if len(m.cfg.Nodes.Sources()) == 0 {
		return api.Errorf(api.CodeUnavailable, "no node of region %s is known", m.cfg.Region)
	}
	return api.Errorf(api.CodeUnavailable, "%v in region %s", contentstore.ErrNoLink, m.cfg.Region)
}
