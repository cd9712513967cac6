package fetch

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/backoff"
	"redflag/p2p/plan"
)

// A site should pay for the delta or for the whole file, and not for both. Commands reach its machines one after
// the other, so a machine that can use no delta first lets those lead that can. One that comes too late for
// that takes the whole file from its neighbours.

// pathLeads is the route at which a machine answers Commands.Leads.
const pathLeads = "/v1/leads"

func (l *lending) answerLeads(w http.ResponseWriter, r *http.Request) {
	c, q := l.commands.Load(), r.URL.Query()
	answer(w, c != nil && (*c).Leads(q.Get("artifact"), q.Get("version")), nil)
}

// Follow waits while a neighbour that may use deltas fetches a version, for siteTime at most.
func (m *Mirror) Follow(ctx context.Context, artifact, version string) {
	ctx, cancel := context.WithTimeout(ctx, siteTime)
	defer cancel()
	path := pathLeads + "?" + url.Values{"artifact": {artifact}, "version": {version}}.Encode()
	addrs := m.cfg.Swarm.Neighbours(ctx)
	ids := plan.Ranked(path, slices.Collect(maps.Keys(addrs)))
	ids = ids[:min(len(ids), maxNeighbours)]
	for began := time.Now(); len(ids) > 0; {
		leaders := make(chan string, len(ids))
		for _, id := range ids {
			go func() {
				if !m.leads(ctx, addrs[id], path) {
					id = ""
				}
				leaders <- id
			}()
		}
		for i := range ids {
			ids[i] = <-leaders
		}
		if ids = slices.DeleteFunc(ids, func(id string) bool { return id == "" }); len(ids) > 0 {
			backoff.Sleep(ctx, min(offerPause+time.Since(began)/10, rebuildPause))
		}
	}
}

// leads asks a neighbour. An agent of an earlier version does not know the question.
func (m *Mirror) leads(ctx context.Context, addr, path string) (leads bool) {
	ctx, cancel := context.WithTimeout(ctx, neighbourWait)
	defer cancel()
	return !m.paused(addr) && m.neighbour(addr).Do(ctx, http.MethodGet, path, nil, &leads) == nil && leads
}

// FetchesWhole tells the neighbours whether this machine is downloading a payload as a whole. After Borrow, the caller
// must in the end say that it is not.
func (m *Mirror) FetchesWhole(sha256 string, does bool) {
	if does {
		m.roles.Store(sha256, role(""))
	} else {
		m.roles.Delete(sha256)
	}
}

// ComesWhole reports whether a neighbour is downloading a payload as a whole.
func (m *Mirror) ComesWhole(ctx context.Context, payload api.Content) bool {
	for end := time.Now().Add(offerTime); ; {
		s := m.survey(ctx, payload, nil)
		if s.holder != "" || !s.asking || time.Now().After(end) || !backoff.Sleep(ctx, offerPause) {
			return s.holder != "" && s.role == ""
		}
	}
}

// makeWay lets the neighbours that have waited for a failed rebuild offer their own, and reports whether that may help.
func (m *Mirror) makeWay(ctx context.Context, s survey, failure error) bool {
	why := NoDelta(failure)
	return why.NoBase+why.Unable > 0 && len(s.answering) > 0 && backoff.Sleep(ctx, 2*rebuildPause)
}
