package swarms

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/node/sites"
	"redflag/trust/pki"
)

// siteOf returns the site of an agent. If its router is not known, that is its label, or else the network from which
// it connects. local holds the agent's own addresses; an agent that gets only its update may send none.
func (t *Tracker) siteOf(id pki.Identity, addr string, local []string) string {
	if site := cmp.Or(t.sites.Of(id.ID), t.siteLabel(id.ID)); site != "" {
		return site
	}
	if host, _, _ := net.SplitHostPort(addr); len(local) == 0 && t.members.HasSite(api.SiteSwarm, id.Region, host) {
		return host // newer agents have shown that this address is a router's
	}
	return sites.NetworkOf(addr, local)
}

// siteLease is the announce interval used to derive the lease that is sent with a site's list.
const siteLease = 3 * time.Second

// listSite answers an announce of api.SiteSwarm with the other machines of the agent's site. Each node
// knows those that poll it, so all nodes of the region are asked.
func (t *Tracker) listSite(ctx context.Context, a forwardedAnnounce, now time.Time) api.AnnounceResponse {
	if a.Site == "" {
		return api.AnnounceResponse{Lease: t.lease(&a, siteLease)}
	}
	a.Left, a.Lasting = 1, true // complete members would not see each other
	own := t.members.Announce(api.SiteSwarm, a.member(), now)
	a.ForSite = true
	answers := t.forwardToEach(ctx, t.otherNodes(), api.SiteSwarm, a)
	resp := api.AnnounceResponse{Labelled: t.siteLabel(a.ID) != "", Lease: t.lease(&a, siteLease)}
	for _, answer := range append(answers, own) {
		resp.Peers = withPeers(resp.Peers, neighbours(answer.Peers))
	}
	return resp
}

// neighbours returns the peers of the caller's site.
func neighbours(peers []api.SwarmPeer) []api.SwarmPeer {
	return slices.DeleteFunc(slices.Clone(peers), func(p api.SwarmPeer) bool { return !p.SameSite })
}

// withPeers appends the peers that are not listed yet.
func withPeers(listed, peers []api.SwarmPeer) []api.SwarmPeer {
	for _, p := range peers {
		if !slices.ContainsFunc(listed, func(l api.SwarmPeer) bool { return l.ID == p.ID }) {
			listed = append(listed, p)
		}
	}
	return listed
}

// siteLabel returns the label site of an agent; empty if it has none.
func (t *Tracker) siteLabel(agent string) string {
	a, _ := t.replica.State().Agent(agent)
	return a.Labels[sites.Label]
}

// localAddrs returns the addresses that an agent claims to have within its site, with the port
// on which it listens. A peer that connects there verifies the certificate. Public addresses are
// left out, so that an agent cannot make others connect to an arbitrary host on the internet.
func localAddrs(local []string, port int) (list []string) {
	for _, a := range local[:min(len(local), api.MaxLocal)] {
		if ip, err := netip.ParseAddr(a); err == nil && ip.Zone() == "" && ip.Unmap().IsPrivate() {
			list = append(list, net.JoinHostPort(ip.Unmap().String(), strconv.Itoa(port)))
		}
	}
	return list
}

// sitesOf returns what crossed the link of each site. One copy is what its machines need
// together: the payload, a delta, or both.
func sitesOf(members []api.SwarmMember) []api.SwarmSite {
	type site struct {
		api.SwarmSite
		apart  int             // agents without a connection to a neighbour
		banned []string        // agents that a neighbour has banned
		bad    int64           // bytes of corrupt pieces
		needs  map[string]bool // info hashes
		length int64           // total length of needs, in bytes
	}
	found := map[[2]string]*site{}
	for i := range members {
		m := &members[i]
		if m.Node || m.Site == "" {
			continue
		}
		key := [2]string{m.Region, m.Site}
		s := found[key]
		if s == nil {
			s = &site{SwarmSite: api.SwarmSite{Region: m.Region, Site: m.Site}, needs: map[string]bool{}}
			found[key] = s
		}
		s.Agents++
		if !s.needs[m.InfoHash] {
			s.needs[m.InfoHash], s.length = true, s.length+m.Transfer.Total
		}
		if m.Complete() {
			s.Complete++
		}
		if m.FromSite == 0 && m.ToSite == 0 && m.Neighbours == 0 {
			s.apart++
		}
		s.banned, s.bad = append(s.banned, m.Banned...), s.bad+m.Corrupt
		s.Down += m.Transfer.FromNodes + m.Transfer.FromFallback + max(0, m.Transfer.FromPeers-m.FromSite)
		s.Up += max(0, m.Transfer.ToPeers-m.ToSite)
	}
	out := make([]api.SwarmSite, 0, len(found))
	for _, s := range found {
		length := float64(max(1, s.length))
		s.DownCopies, s.UpCopies = float64(s.Down)/length, float64(s.Up)/length
		s.Warning = warning(&s.SwarmSite, s.apart, s.banned, s.bad)
		out = append(out, s.SwarmSite)
	}
	slices.SortFunc(out, func(a, b api.SwarmSite) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Site, b.Site))
	})
	return out
}

// maxNamed is how many machines a warning names.
const maxNamed = 5

// warning says why more than one copy crossed the link of a site. apart is how many of its
// agents have exchanged nothing with a neighbour, banned lists those that a neighbour has banned, and
// corrupt counts the bytes of pieces that failed their hash.
func warning(s *api.SwarmSite, apart int, banned []string, corrupt int64) string {
	if s.Agents < 2 || s.DownCopies <= api.MaxSiteCopies {
		return ""
	}
	crossed := fmt.Sprintf("%.1f copies crossed the link of site %s: ", s.DownCopies, s.Site)
	var reasons []string
	if banned = slices.Compact(slices.Sorted(slices.Values(banned))); len(banned) > 0 {
		reasons = append(reasons, "neighbours say that they got corrupt data from "+strings.Join(banned[:min(len(banned), maxNamed)], ", ")+
			", and avoid it for a while (check its disk and memory, and upgrade its agent)")
	} else if corrupt > 0 {
		reasons = append(reasons, "its machines got corrupt data, and avoid the sender for a while (redflag audit names it)")
	}
	// A ban keeps the sender apart, and the neighbour that had nobody else.
	if explained := 2 * max(len(banned), len(reasons)); apart > explained {
		reasons = append(reasons, fmt.Sprintf("%d of its %d machines cannot reach the others (does the network isolate its clients, or a firewall close the swarm's port?)", apart, s.Agents))
	}
	if len(reasons) > 0 {
		return crossed + strings.Join(reasons, "; ")
	}
	return crossed + "its machines reach each other, but slowly or only in part (do they share the same site label by mistake?)"
}

// locate remembers the site from which an agent last announced.
func (s *reports) locate(agent, site string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sites[agent] = site
}

// forgetSites removes the sites of agents without a report. The caller holds mu.
func (s *reports) forgetSites() {
	reporting := map[string]bool{}
	for _, members := range s.byHash {
		for id := range members {
			reporting[id] = true
		}
	}
	maps.DeleteFunc(s.sites, func(id, _ string) bool { return !reporting[id] })
}
