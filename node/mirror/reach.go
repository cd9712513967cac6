package mirror

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/net/outbound"
)

const (
	// firstPatience is the timeout of the first connection to an origin. It is short because waiting
	// machines could fetch by themselves. Later attempts use outbound.DefaultPatience.
	firstPatience = 3 * time.Second
	// The time between two attempts to connect to an unreachable origin.
	firstPause = 30 * time.Second
	maxPause   = 10 * time.Minute
	// outageTTL is how long an outage is reported after the last request for the origin.
	outageTTL = time.Hour
	// addressTTL is how long the addresses of a host are remembered.
	addressTTL = 5 * time.Minute
	maxHosts   = 1024
)

// Outage is an origin that this node cannot reach.
type Outage struct {
	Origin string // host, with the port if that is not the standard one
	Since  time.Time
	Err    error
}

// reach remembers which hosts a node cannot reach, so that machines do not wait again for each of
// their packages. It is safe for concurrent use.
type reach struct {
	ctx  context.Context //nolint:containedctx // for the background attempts, which outlive the requests
	work *sync.WaitGroup

	mu    sync.Mutex
	hosts map[string]*host // by host:port
	names map[string]resolved
}

type host struct {
	Outage         // Err is nil while the host can be reached
	slow      bool // only a later attempt reached the host
	pause     time.Duration
	nextTrial time.Time
	used      time.Time
}

type resolved struct {
	addresses []netip.Addr
	until     time.Time
}

func newReach(ctx context.Context, work *sync.WaitGroup) *reach {
	return &reach{ctx: ctx, work: work, hosts: map[string]*host{}, names: map[string]resolved{}}
}

// address returns the host:port of a URL.
func address(u *url.URL) string {
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme]))
}

// patience returns how long a connection to addr may take.
func (r *reach) patience(addr string) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hosts[addr] != nil {
		return outbound.DefaultPatience
	}
	return firstPatience
}

// check returns an error if the host of u was unreachable a moment ago. From time to
// time it retries that host with send, in the background.
func (r *reach) check(u *url.URL, send func(*http.Request) (*http.Response, error)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.hosts[address(u)]
	if h == nil || h.Err == nil {
		return nil
	}
	now := time.Now()
	h.used = now
	if now.After(h.nextTrial) && r.ctx.Err() == nil {
		h.pause = min(2*h.pause, maxPause)
		h.nextTrial = now.Add(h.pause)
		root := url.URL{Scheme: u.Scheme, Host: u.Host, Path: "/"}
		r.work.Go(func() {
			ctx, cancel := context.WithTimeout(r.ctx, 3*outbound.DefaultPatience)
			defer cancel()
			req, err := http.NewRequestWithContext(ctx, http.MethodHead, root.String(), nil)
			if err != nil {
				return
			}
			resp, err := send(req)
			if err == nil {
				_ = resp.Body.Close()
			}
			r.record(req, err)
		})
	}
	return api.Errorf(api.CodeUnavailable, "this node cannot reach %s (since %s): %v", h.Origin, h.Since.UTC().Format(time.TimeOnly), h.Err).
		WithHint("let nodes connect to it, or set https_proxy and http_proxy for them")
}

// record remembers the result of a request.
func (r *reach) record(req *http.Request, err error) {
	if err != nil && (!isUnreachable(err) || r.ctx.Err() != nil) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	addr, now := address(req.URL), time.Now()
	h := r.hosts[addr]
	if err == nil {
		if h != nil && h.Err != nil {
			*h = host{slow: true, used: now}
		}
		return
	}
	if h == nil {
		if len(r.hosts) >= maxHosts {
			clear(r.hosts)
		}
		h = &host{}
		r.hosts[addr] = h
	}
	if h.Err == nil {
		h.Outage, h.pause = Outage{Origin: api.OriginOf(req.URL), Since: now}, firstPause
		h.nextTrial = now.Add(h.pause)
	}
	h.Err, h.used = err, now
}

// Unreachable returns the origins that machines have needed lately, and that this node cannot
// reach.
func (m *Mirror) Unreachable() []Outage {
	m.reach.mu.Lock()
	defer m.reach.mu.Unlock()
	var out []Outage
	for _, h := range m.reach.hosts {
		if h.Err != nil && time.Since(h.used) < outageTTL {
			out = append(out, h.Outage)
		}
	}
	slices.SortFunc(out, func(a, b Outage) int { return cmp.Compare(a.Origin, b.Origin) })
	return out
}

func (r *reach) addresses(name string) (addresses []netip.Addr, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n, known := r.names[name]
	return n.addresses, known && time.Now().Before(n.until)
}

func (r *reach) remember(name string, addresses []netip.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.names) >= maxHosts {
		clear(r.names)
	}
	r.names[name] = resolved{addresses, time.Now().Add(addressTTL)}
}
