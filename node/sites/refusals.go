package sites

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"redflag/api"
	"redflag/node/view"
	"redflag/p2p/peers"
)

// A data cap cannot hold in a site with a voting node. Other regions rely on the copies of a voter, so it fetches every update,
// and its heartbeats alone take gigabytes a month. Whichever of the two comes second is refused.

// CheckChange returns an error if a change of settings would give a site a data cap that does not hold.
func (s *Sites) CheckChange(ctx context.Context, c api.SettingsChange) error {
	if _, changesCap := c.Values[api.SettingSiteMonthlyLimit]; !changesCap {
		return nil
	}
	l, v := s.regroup(), view.Of(ctx, s.cfg.Replica)
	if st := l.sites[c.Layer.Labels[Label]]; st != nil && v.Has(st.agents...) && isCap(c.Values[api.SettingSiteMonthlyLimit]) && st.isNamedAfterAddress() {
		return api.Errorf(api.CodeConflict, "the data cap would apply to no machine: the site %s is named after its address, which is not a label and can change", st.name).
			WithHint("give its machines (%s) a label such as site=shop, and set the cap for that label", some(st.agents))
	}
	for _, name := range slices.Sorted(maps.Keys(l.sites)) {
		st := l.sites[name]
		voters := s.votersIn(st)
		if len(voters) > 0 && slices.ContainsFunc(st.machines, func(m *machine) bool { return m.resides() && v.Has(m.Agent) && s.getsCap(m, c) }) {
			return api.Errorf(api.CodeConflict, "a data cap would not hold in the site %s: the voting node %s is in its network, and downloads every update",
				s.Namer(v)(st.agents[0]), voters[0]).
				WithHint("if only other sites need the cap, set it for their labels, or first set %s=unlimited for this site; "+
					"if these machines will move, set it when they have left; otherwise %s", api.SettingSiteMonthlyLimit, s.wayToDropVote(voters[0]))
		}
	}
	return nil
}

// wayToDropVote says how a node becomes a non-voter.
func (s *Sites) wayToDropVote(node string) string {
	if slices.ContainsFunc(s.cfg.Replica.State().Nodes(), func(n api.Node) bool { return n.ID != node && !n.NonVoter }) {
		return "start the node with --non-voter"
	}
	return "add a voter outside the site, and then start the node with --non-voter"
}

// getsCap reports whether a change gives a data cap to a machine that has none. A cap that exists may always be changed, because
// other sites may be waiting for it to be raised.
func (s *Sites) getsCap(m *machine, c api.SettingsChange) bool {
	state := s.cfg.Replica.State()
	before := state.SettingAfter(m.SettingsTarget, api.SettingSiteMonthlyLimit, api.SettingsChange{})
	after := state.SettingAfter(m.SettingsTarget, api.SettingSiteMonthlyLimit, c)
	return isCap(after.Value) && !isCap(before.Value)
}

// isCap reports whether a value of api.SettingSiteMonthlyLimit is a limit.
func isCap(value string) bool {
	return value != "" && api.Settings{Values: map[api.SettingKey]string{api.SettingSiteMonthlyLimit: value}}.Bytes(api.SettingSiteMonthlyLimit) > 0
}

// CheckNewVoter returns an error if a node that asks to join as a voter calls from the network of a site whose data cap holds.
func (s *Sites) CheckNewVoter(node, from string) error {
	addr, _ := netip.ParseAddrPort(from)
	networks := []string{addr.Addr().Unmap().WithZone("").String(), peers.SiteOf(from)}
	isThere := func(m *machine) bool { return m.resides() && m.Network != "" && slices.Contains(networks, m.Network) }
	st := s.firstCapped(func(st *site) bool { return slices.ContainsFunc(st.machines, isThere) && len(s.votersIn(st)) == 0 })
	if st == nil {
		return nil
	}
	return s.voterConflict(node, st)
}

// CheckOwnVote returns an error if this node is in a site with a data cap, and so should not vote.
func (s *Sites) CheckOwnVote() error {
	st := s.firstCapped(func(st *site) bool { return slices.Contains(st.beside, s.cfg.Replica.ID) })
	if st == nil {
		return nil
	}
	return s.voterConflict(s.cfg.Replica.ID, st)
}

func (s *Sites) voterConflict(node string, st *site) error {
	return api.Errorf(api.CodeConflict, "node %s is in the site %s, whose monthly data cap cannot hold beside a voter: a voter downloads every update", node, st.name).
		WithHint("set %s=unlimited for that site, or %s", api.SettingSiteMonthlyLimit, s.wayToDropVote(node))
}

// firstCapped returns the first site by name that matches and has a data cap, or nil.
func (s *Sites) firstCapped(matches func(*site) bool) (first *site) {
	if !s.isSet(api.SettingSiteMonthlyLimit) {
		return nil
	}
	for name, st := range s.current().sites {
		if (first == nil || name < first.name) && matches(st) && s.hasDataCap(st) {
			first = st
		}
	}
	return first
}

// votersIn returns the voting nodes in the network of a site.
func (s *Sites) votersIn(st *site) []string {
	return slices.DeleteFunc(slices.Clone(st.beside), func(id string) bool {
		n, known := s.cfg.Replica.State().Node(id)
		return !known || n.NonVoter
	})
}

// isNonVoter reports whether this node was started without a vote, or has not got one yet.
func (s *Sites) isNonVoter() bool {
	if s.cfg.NonVoter {
		return true
	}
	enrolled, _ := s.cfg.Replica.State().Node(s.cfg.Replica.ID)
	return enrolled.NonVoter
}
