package sites

import (
	"context"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

// These pauses are multiplied by the number of a site's machines. Idle polls reuse its balance for balancePause, and
// polls without a new grant the reports of other nodes for hearPause.
const (
	balancePause = time.Millisecond
	hearPause    = 50 * time.Millisecond
)

// decide grants those downloads of an agent that fit. The machines of a site may poll different nodes, so
// each node notes its grants first, and then asks the others for theirs. Of two nodes that do so at once, at
// least one sees the other, and withdraws.
func (s *Sites) decide(ctx context.Context, st *site, agent string, asked []api.LinkDownload) {
	if slices.Contains(st.nodes, s.cfg.Replica.ID) {
		s.takeOwn()
	}
	if ask := s.grant(st, agent, asked, false); ask && len(st.machines)+len(st.nodes) > 1 {
		s.hearOf(ctx, st)
		s.grant(st, agent, asked, true)
	}
}

// grant marks the downloads that fit as begun, and reports whether to ask the other nodes. With confirm it grants
// none that was not granted before.
func (s *Sites) grant(st *site, agent string, asked []api.LinkDownload, confirm bool) (ask bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, now := s.accounts[agent], s.cfg.Clock()
	noted := a.begun()
	a.Downloads = slices.Clone(asked)
	a.At++ // so that other nodes take it for news
	b := s.balanceOf(st, now)
	for _, prefetches := range []bool{false, true} {
		for i, d := range a.Downloads {
			if !d.Begun && d.Prefetch == prefetches && b.fits(d) && (!confirm || slices.Contains(noted, d.Key)) {
				a.Downloads[i].Begun, ask = true, true
				b.begin(d)
			}
		}
	}
	st.balance, st.balanced = b, now
	if ask = ask || len(b.running) > 0 && now.Sub(st.heard).Abs() >= hearPause*time.Duration(len(st.machines)); ask {
		st.heard = now
	}
	return ask
}

// begun returns the keys of the downloads that run, or may.
func (r *report) begun() (keys []string) {
	for _, d := range r.Downloads {
		if d.Begun {
			keys = append(keys, d.Key)
		}
	}
	return keys
}

// dataCap returns what an agent is told about its site.
func (s *Sites) dataCap(st *site, agent string) *api.Allowance {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := s.cfg.Clock(); now.Sub(st.balanced).Abs() >= balancePause*time.Duration(len(st.machines)-1) {
		st.balance, st.balanced = s.balanceOf(st, now), now
	}
	b := &st.balance
	return &api.Allowance{
		Site: st.name, Limit: b.limit, Until: b.period.until.start(), Left: b.left(), Share: b.free() / int64(len(st.machines)),
		Low: b.low(), NodeInside: len(st.nodes) > 0, Granted: s.accounts[agent].begun(),
	}
}

// waiting returns the agents of a site with a download that does not fit. The caller holds mu.
func (s *Sites) waiting(st *site, b *balance, now time.Time) (agents []string) {
	waits := func(d api.LinkDownload) bool { return !d.Begun && !b.fits(d) }
	for _, m := range st.machines {
		if a := s.accounts[m.Agent]; a != nil && !a.gone(now) && slices.ContainsFunc(a.Downloads, waits) {
			agents = append(agents, m.Agent)
		}
	}
	return agents
}

// dataCapFindings says whether the allowance of a site is low, or keeps a download waiting.
func (s *Sites) dataCapFindings(st *site, now time.Time) (found []state.Finding) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.termsOf(st).limit == 0 {
		return nil
	}
	b := s.balanceOf(st, now)
	f := state.Finding{EventKey: state.EventKey{Kind: api.EventAllowanceLow, Subject: st.name}, Severity: api.SeverityWarning, Time: b.period.until.start()}
	if b.low() {
		found = append(found, f)
	}
	if agents := s.waiting(st, &b, now); len(agents) > 0 {
		f.Kind, f.Count, f.Of = api.EventAllowanceWaiting, len(agents), len(st.machines)
		f.Agents, _ = s.cfg.Replica.State().AgentSet(agents) // writing to memory does not fail
		found = append(found, f)
	}
	return found
}
