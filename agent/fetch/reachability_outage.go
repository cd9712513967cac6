package fetch

import (
	"cmp"
	"context"
	"sync"
	"time"
)

// If no node answers, the link is mostly lost, and the origin cannot be reached either. So the nodes count as down only if
// another host has answered for a while: the origin of a file, or a node of another region that answers the polls.

const (
	// probeInterval is the time between two checks for such an answer.
	probeInterval = 10 * time.Second
	// restartTime is how long other hosts must have answered before the nodes count as down. A node can restart in that time.
	restartTime = 20 * time.Second
	// begunTime replaces restartTime for a file that is partly downloaded, because the origin would send all of it again.
	begunTime = 5 * time.Minute
)

// outage records which other hosts have answered since the region's nodes fell silent.
type outage struct {
	mu    sync.Mutex // guards the fields below, and the entries of hosts
	since time.Time
	hosts map[string]*hostAnswers // by the host of the origin; "" for files without one
}

// forget discards the recorded answers of other hosts, so that they no longer show that the link works.
func (o *outage) forget() {
	o.mu.Lock()
	defer o.mu.Unlock()
	clear(o.hosts)
}

// hostAnswers records when one host has answered during the silence of the region's nodes.
type hostAnswers struct {
	looked      time.Time
	looking     bool
	first, last time.Time // of an unbroken series of answers; zero without one
}

// onlyNodesDown reports whether the site's link works although no node of the region answers. The link counts as working once the
// file's origin server or another region has answered for long enough. The function starts its checks in the background, and does
// not block.
func (r *reachability) onlyNodesDown(ctx context.Context, d *download) bool {
	origin := d.origin.Load()
	needed := max(restartTime, r.patience())
	if origin != nil && r.bytesInSwarm(origin.Content) > 0 {
		needed = begunTime
	}
	since := r.nodesSilentSince()
	if since.IsZero() {
		return false
	}
	o := &r.outage
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.since.Equal(since) {
		o.since = since
		o.hosts = map[string]*hostAnswers{}
	}
	w := cmp.Or(o.hosts[origin.host()], &hostAnswers{looked: since})
	o.hosts[origin.host()] = w
	if !w.looking && time.Since(w.looked) >= probeInterval {
		w.looking = true
		go r.probeLink(context.WithoutCancel(ctx), origin, w, since)
	}
	return w.last.Sub(w.first) >= needed
}

// probeLink checks once whether the site's link works while the region's nodes are silent, and records the result in w. The link
// works if the origin serves the file, or if a poll was answered after the time since.
func (r *reachability) probeLink(ctx context.Context, origin *Origin, w *hostAnswers, since time.Time) {
	ctx, cancel := context.WithTimeout(ctx, r.patience())
	defer cancel()
	defer context.AfterFunc(r.silent.ctx, cancel)() //nolint:contextcheck // the check continues after this download ends, until the fetcher closes
	answered := r.jobs.lastAnswer()
	if origin.servesFile(ctx) {
		answered = time.Now()
	}
	r.outage.mu.Lock()
	defer r.outage.mu.Unlock()
	*w = hostAnswers{looked: time.Now(), first: cmp.Or(w.first, answered), last: answered}
	if !answered.After(since) {
		w.first = time.Time{}
		w.last = time.Time{}
	}
}
