package sites

import (
	"redflag/api"
	"redflag/consensus/state"
)

// maxListed is the largest site whose machines ForTurns lists. Each poll of a machine that waits goes through them.
const maxListed = 1024

// ForTurns returns the site in which an agent takes turns, after Polled has taken its poll. The site has no name
// until the agent is grouped by the place of that poll. located is false if nothing says where the agent is, as on
// loopback.
func (s *Sites) ForTurns(agent *api.Agent) (site state.Site, located bool) {
	l := s.layout.Load()
	m := l.machines[agent.ID]
	s.mu.Lock()
	a := s.accounts[agent.ID]
	grouped := m != nil && a != nil && a.Place.spot == m.reported && m.spot == m.reported && m.label() == agent.Labels[Label]
	s.mu.Unlock()
	if !grouped {
		return site, true
	}
	if st := l.sites[m.site]; st.host().label() != st.name && len(st.machines) <= maxListed {
		site.Machines = st.agents
	}
	site.Name, site.Size = m.site, len(l.sites[m.site].machines)
	return site, m.label() != "" || m.Network != ""
}

// BehindLinkOf implements presence.SiteOf.
func (s *Sites) BehindLinkOf(agent string) []string {
	l := s.current()
	m := l.machines[agent]
	if m == nil || (m.label() == "" && m.Network == "") {
		return nil
	}
	return l.sites[m.site].agents
}
