package fetch

import (
	"context"
	"iter"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/singleflight"

	"redflag/agent/cluster/nodes"
	"redflag/api"
	"redflag/internal/net/meter"
	"redflag/p2p/contentstore"
)

// maxConns is the number of connections to one node on a fast link. On a thin one, requests take turns on two.
const maxConns = 12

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

// requestLimiter returns a function that waits until a request may be sent to a node. Requests take turns because each additional
// connection would cost a TLS handshake.
func (r *reachability) requestLimiter(purpose meter.Purpose, length int64) contentstore.Limiter {
	return func(ctx context.Context) (func(), error) {
		done, err := r.requests.wait(ctx, length, r.jobs.priorityFunc(purpose), func() bool { return false })
		if err == nil && r.allNodesSilent() { // an earlier request has found the nodes silent
			done()
			return nil, r.errNoNode()
		}
		return done, err
	}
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

// otherNodes returns clients of the nodes of other regions that are not silent, the best first.
func (r *reachability) otherNodes(d *download) iter.Seq[*api.Client] {
	return func(yield func(*api.Client) bool) {
		for _, n := range r.nodes.Others() {
			if r.silent.silentSince(n.Addr).IsZero() && !yield(r.nodeClientFor(d, n.Addr)) {
				return
			}
		}
	}
}

// nodeHas asks a node whether it has the whole of a file. No answer counts as no.
func (r *reachability) nodeHas(ctx context.Context, node *api.Client, c api.Content) (has bool) {
	ctx, watch := contentstore.WatchStall(ctx, r.patience)
	defer watch.Stop()
	return node.Do(ctx, http.MethodGet, contentstore.PathContents+"/"+c.SHA256+"/complete", nil, &has) == nil && has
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
