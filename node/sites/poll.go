package sites

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/net/lan"
	"redflag/internal/net/meter"
)

// maxText bounds each text of a link in bytes.
const maxText = 64

// ValidLink reports whether l is within the limits of what a node keeps for an agent.
func ValidLink(l *api.Link) bool {
	valid := func(counts ...int64) bool { return slices.Min(counts) >= 0 && slices.Max(counts) <= maxCount }
	noRouter := func(name string) bool { return len(name) > maxText || !api.ValidID(name) }
	return (l.Router == "" || !noRouter(l.Router)) && valid(l.Meter.Files, l.Meter.Rate, l.Oversize) &&
		len(l.FreeRouters) <= meter.MaxFreeRouters && !slices.ContainsFunc(l.FreeRouters, noRouter) &&
		!slices.ContainsFunc(l.Meter.Bytes[:], func(b [2]int64) bool { return !valid(b[:]...) }) &&
		!slices.ContainsFunc(l.Meter.NoDelta.All(), func(n *int64) bool { return !valid(*n) }) &&
		len(l.Addrs) <= meter.MaxAddrs && !slices.ContainsFunc(l.Addrs, func(a string) bool { return len(a) > maxText }) &&
		len(l.Deltas) <= maxText && len(l.File.Key) <= maxText && valid(l.File.Size, l.File.Crossed) && l.File.Crossed <= l.File.Size &&
		len(l.Unreachable) <= meter.MaxUnreachable && !slices.ContainsFunc(l.Unreachable, func(id string) bool { return !api.ValidID(id) }) &&
		len(l.Downloads) <= meter.MaxDownloads &&
		!slices.ContainsFunc(l.Downloads, func(d api.LinkDownload) bool { return len(d.Key) > maxText || !valid(d.Bytes) })
}

// Polled takes what a poll from addr says about its link, which is nil if the agent does not count its traffic. It
// returns the allowance of the agent's site, or nil if there is none.
func (s *Sites) Polled(ctx context.Context, agent *api.Agent, addr string, link *api.Link) *api.Allowance {
	at := s.placeOf(agent, addr, link)
	s.takePoll(agent, at, link)
	st, grouped := s.siteOf(agent)
	s.takeSharing(st, agent, link)
	s.mu.Lock()
	limit := s.termsOf(st).limit
	s.mu.Unlock()
	defer s.planSave(agent.ID, limit)
	if limit == 0 || link == nil {
		return nil
	}
	standby := at.Node != "" && !s.isNonVoter() || // this node fetches everything, and hands it on for nothing
		slices.Contains(link.FreeRouters, at.Router) && st.frees(at.Router)
	asks := len(link.Downloads) > 0 && !standby
	decides := asks && grouped && s.cfg.Current() // or else the agent asks again with its next poll
	if decides {
		s.decide(ctx, st, agent.ID, link.Downloads)
	}
	a := s.dataCap(st, agent.ID)
	a.Standby, a.Undecided = standby, asks && !decides
	return a
}

// siteOf returns the site of an agent. If the layout does not have the agent yet, that is a site of its own.
func (s *Sites) siteOf(agent *api.Agent) (_ *site, grouped bool) {
	if m := s.layout.Load().machines[agent.ID]; m == nil || m.Region != agent.Region || !maps.Equal(m.Labels, agent.Labels) {
		s.moved.Store(true)
	}
	l := s.current()
	if m := l.machines[agent.ID]; m != nil {
		return l.sites[m.site], true
	}
	return &site{name: agent.ID, machines: []*machine{{SettingsTarget: agent.Target()}}, agents: []string{agent.ID}}, false
}

func (s *Sites) takePoll(agent *api.Agent, at place, link *api.Link) {
	l := s.current()
	s.update(agent.ID, agent.EnrolledAt, func(r *report) {
		if at.Node == "" && at.Router == r.Place.Router && r.Place.Node != s.cfg.Replica.ID { // its node is down, and still a part of the site
			at.Node = r.Place.Node
		}
		r.noteNetwork(l, agent.ID, at.spot, s.cfg.Clock().UnixMicro())
		r.Place, r.Downloads, r.Opened = at, nil, agent.EnrolledAt.UnixMicro()
		r.Form = ""
		if r.FreeRouters, r.Oversize = nil, 0; link == nil {
			return
		}
		r.FreeRouters, r.Oversize = slices.Clone(link.FreeRouters), link.Oversize
		r.Form = deltaproto.Form(link.Deltas)
		if r.Downloads = slices.Clone(link.Downloads); link.Meter.Epoch != 0 {
			r.Meter = link.Meter
		} else { // a short poll has only some counts
			r.Meter = atLeast(r.Meter, link.Meter)
		}
	})
}

// takeOwn books the traffic of this node, if it is inside a site.
func (s *Sites) takeOwn() {
	st := s.layout.Load().nodes[s.cfg.Replica.ID]
	if st == nil {
		return
	}
	name := nodeAccount(s.cfg.Replica.ID)
	s.update(name, s.started, func(r *report) { r.Meter = s.cfg.Meter.Read() })
	s.mu.Lock()
	limit := s.termsOf(st).limit
	s.mu.Unlock()
	s.planSave(name, limit)
}

// update lets change edit the last report of an account, and books the result as a report to this node.
func (s *Sites) update(name string, opened time.Time, change func(*report)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := report{Opened: opened.UnixMicro()}
	if a := s.accounts[name]; a != nil {
		last = a.report
	}
	next := last
	change(&next)
	next.At, next.Via = max(s.cfg.Clock().UnixMicro(), last.At+1), s.cfg.Replica.ID
	if next.Via != last.Via || !next.placedLike(&last) || !next.sharesLike(&last) || next.Form != last.Form ||
		next.Oversize != last.Oversize || next.Meter != last.Meter || len(next.Downloads)+len(last.Downloads) > 0 {
		s.take(name, next)
	}
}

func (s *Sites) placeOf(agent *api.Agent, addr string, link *api.Link) (p place) {
	from, err := netip.ParseAddrPort(addr)
	host := from.Addr().Unmap().WithZone("")
	switch {
	case err != nil || host.IsLoopback():
	case link == nil:
		p.Network = host.String()
	default:
		p.Network, p.Router = NetworkOf(addr, link.Addrs), link.Router
		if slices.Contains(link.Addrs, host.String()) && s.withoutLink(agent, from) { // not a load balancer
			p.Node = s.cfg.Replica.ID
		}
	}
	return p
}

// withoutLink reports whether an agent at an address reaches this node without the link of its site.
func (s *Sites) withoutLink(agent *api.Agent, from netip.AddrPort) bool {
	if s.cfg.Meter.Inside(net.TCPAddrFromAddrPort(from)) {
		return true
	}
	if !s.current().routed {
		return false
	}
	networks := s.cfg.Replica.State().SettingsFor(agent.Target()).SiteNetworks()
	return lan.Within(networks, from.Addr()) && s.view.In(networks)
}
