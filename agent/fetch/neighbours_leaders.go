package fetch

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/p2p/plan"
)

// A site should download the delta or the whole file, and not both. Commands reach its machines one after the other, so a
// machine that cannot use a delta first waits for the machines that can: the leaders. A leader that starts too late copies the
// whole file from its neighbours instead.

// pathLeads is the route at which a machine tells its neighbours whether they should wait for it. See jobs.willFetchFirst.
const pathLeads = "/v1/leads"

// awaitLeaders waits while a neighbour is fetching a version and may use a delta for it. Such a neighbour is called a leader. The
// wait lasts at most siteTime.
func (n *neighbours) awaitLeaders(ctx context.Context, artifact, version string) {
	ctx, cancel := context.WithTimeout(ctx, siteTime)
	defer cancel()
	path := pathLeads + "?" + url.Values{"artifact": {artifact}, "version": {version}}.Encode()
	addrs := n.addrs(ctx)
	ids := plan.Ranked(path, slices.Collect(maps.Keys(addrs)))
	ids = ids[:min(len(ids), maxNeighbours)]
	for began := time.Now(); len(ids) > 0; {
		leaders := make(chan string, len(ids))
		for _, id := range ids {
			go func() {
				if !n.askWillFetchFirst(ctx, addrs[id], path) {
					id = ""
				}
				leaders <- id
			}()
		}
		for i := range ids {
			ids[i] = <-leaders
		}
		ids = slices.DeleteFunc(ids, func(id string) bool { return id == "" })
		if len(ids) > 0 {
			backoff.Sleep(ctx, min(offerPause+time.Since(began)/10, rebuildPause))
		}
	}
}

// askWillFetchFirst asks a neighbour whether this machine should wait for the neighbour to fetch a version first. The result is false
// unless the neighbour answers with yes.
func (n *neighbours) askWillFetchFirst(ctx context.Context, addr, path string) (leads bool) {
	ctx, cancel := context.WithTimeout(ctx, neighbourWait)
	defer cancel()
	return !n.isSkipped(addr) && n.client(addr).Do(ctx, http.MethodGet, path, nil, &leads) == nil && leads
}

// oneGetsWhole reports whether a neighbour is downloading a whole payload instead of a delta. If a neighbour is still
// deciding, the function waits up to offerTime for the decision.
func (n *neighbours) oneGetsWhole(ctx context.Context, payload api.Content) bool {
	for end := time.Now().Add(offerTime); ; {
		s := n.survey(ctx, payload, nil)
		if s.holder != "" || !s.asking || time.Now().After(end) || !backoff.Sleep(ctx, offerPause) {
			return s.holder != "" && s.role == ""
		}
	}
}
