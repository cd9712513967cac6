package sites

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"redflag/api"
)

const (
	// Up to smallFleet machines are grouped again at once after a change. For more, Run does that, and pauses for
	// groupPause times their number.
	smallFleet = 200
	groupPause = 200 * time.Microsecond
)

// layout says which machines are in which site. It is replaced as a whole.
type layout struct {
	machines map[string]*machine // by agent
	sites    map[string]*site    // by name
	nodes    map[string]*site    // by node, for those inside a site
	polled   map[string]bool     // the nodes that have had the last poll of a machine
	served   map[string]bool     // the regions of those that serve more than their own site
	routed   bool                // api.SettingSiteNetworks is set somewhere
	settings uint64              // the version from which it was made
	revoked  uint64              // likewise, of the list of revoked keys
	made     time.Time

	spots      map[spot]*site       // those that have a machine now
	departures map[spot][]departure // see followRouters
	mentioned  map[spot]bool        // those of last reports and of stays
}

// site is the machines behind one link.
type site struct {
	name      string
	machines  []*machine // sorted by ID; never empty
	agents    []string   // their IDs
	hostIndex int
	labelled  bool // it has its name from a label
	nodes     []string
	beside    []string        // the nodes in the network of its residents, including those that count for another site
	routers   map[string]bool // those that its machines are or were behind
	guests    []string        // machines of other sites that poll one of its nodes
	paid      map[string]bool // the routers with a machine that does not call them free
	// stays are those of its machines and nodes, and of the machines that have left.
	stays []stayID

	// Sites.mu guards these.
	terms    *terms
	balance  balance
	balanced time.Time
	heard    time.Time // when other nodes were last asked about it
}

type stayID struct {
	account string
	stay    uint8
}

// nodeAccount returns the name of a node's account, which is no ID of an agent.
func nodeAccount(id string) string { return "node:" + id }

// accounts returns the names of the accounts of those that are in the site now.
func (st *site) accounts() (names []string) {
	names = slices.Clone(st.agents)
	for _, id := range st.nodes {
		names = append(names, nodeAccount(id))
	}
	return names
}

// isHub reports whether the nodes of a site mainly serve other sites.
func (st *site) isHub() bool { return len(st.guests) > len(st.machines) }

// isNamedAfterAddress reports whether the site has its name from a network.
func (st *site) isNamedAfterAddress() bool {
	return !st.labelled && !isAway(st.name) && st.host().Network != ""
}

// host returns the machine whose settings stand for the site.
func (st *site) host() *machine {
	return st.machines[st.hostIndex]
}

// current returns the layout, which in a large fleet may be some seconds old.
func (s *Sites) current() *layout {
	l := s.layout.Load()
	if !s.outdated(l) {
		return l
	}
	if len(l.machines) <= smallFleet {
		return s.regroup()
	}
	s.wake()
	return l
}

func (s *Sites) outdated(l *layout) bool {
	st := s.cfg.Replica.State()
	return s.moved.Load() || l.settings != st.Settings().Version || l.revoked != st.RevocationVersion()
}

// regroup replaces the layout.
func (s *Sites) regroup() *layout {
	asked := time.Now()
	s.grouping.Lock()
	defer s.grouping.Unlock()
	if l := s.layout.Load(); l.made.After(asked) {
		return l
	}
	s.moved.Store(false)
	l := &layout{
		machines: map[string]*machine{}, sites: map[string]*site{}, nodes: map[string]*site{}, polled: map[string]bool{}, served: map[string]bool{},
		settings: s.cfg.Replica.State().Settings().Version, revoked: s.cfg.Replica.State().RevocationVersion(), made: time.Now(),
		routed: s.isSet(api.SettingSiteNetworks), spots: map[spot]*site{}, mentioned: map[spot]bool{},
	}
	machines := s.enrolled()
	l.departures = followRouters(machines)
	group(machines)
	for _, m := range machines {
		l.add(m)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range machines {
		if a := s.accounts[m.Agent]; a != nil {
			l.addPoll(m, a.Via)
			l.addRouters(m, a.Stays)
		}
	}
	for name, a := range s.accounts {
		l.addStays(name, a)
	}
	for _, n := range s.cfg.Replica.State().Nodes() {
		if st := l.nodes[n.ID]; l.polled[n.ID] && (st == nil || st.isHub()) {
			l.served[n.Region] = true
		}
	}
	s.layout.Store(l)
	s.changes.Notify()
	return l
}

// enrolled returns all machines without their sites, sorted by ID.
func (s *Sites) enrolled() (machines []*machine) {
	st := s.cfg.Replica.State()
	st.EachAgent(func(a *api.Agent) { machines = append(machines, &machine{SettingsTarget: a.Target()}) })
	nodes := st.Nodes()
	if s.isSet(api.SettingSiteByLabel) {
		for _, m := range machines {
			m.byLabel = st.SettingsFor(m.SettingsTarget).Bool(api.SettingSiteByLabel)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range machines {
		if a := s.accounts[m.Agent]; a != nil {
			m.place, m.arrived, m.counted, m.free = a.Place, a.Arrived, a.counted(), a.isFree(a.Place.Router)
			m.reported, m.heard, m.former = a.Place.spot, a.At, a.Former
		}
		if !slices.ContainsFunc(nodes, func(n api.Node) bool { return n.ID == m.place.Node }) {
			m.place.Node = "" // it was removed
		}
	}
	return machines
}

// isSet reports whether any layer has a value for a setting.
func (s *Sites) isSet(key api.SettingKey) bool {
	return slices.ContainsFunc(s.cfg.Replica.State().SettingsLayers(), func(v api.SettingValue) bool { return v.Key == key })
}

func (l *layout) add(m *machine) {
	st := l.sites[m.site]
	if st == nil {
		st = &site{name: m.site, paid: map[string]bool{}, routers: map[string]bool{}}
		l.sites[m.site] = st
	}
	l.machines[m.Agent], st.machines, st.agents = m, append(st.machines, m), append(st.agents, m.Agent)
	st.labelled = st.labelled || m.label() == st.name
	st.paid[m.Router] = st.paid[m.Router] || !m.free
	if host := st.host(); host.visits() || host.free && !m.free && !m.visits() || host.label() == "" && m.label() == st.name {
		st.hostIndex = len(st.machines) - 1
	}
	if node := m.place.Node; node != "" && l.nodes[node] == nil {
		l.nodes[node], st.nodes = st, append(st.nodes, node)
	}
	if node := m.place.Node; node != "" && m.resides() && !slices.Contains(st.beside, node) {
		st.beside = append(st.beside, node)
	}
	l.spots[m.spot], l.mentioned[m.reported] = cmp.Or(l.spots[m.spot], st), true
}

// addRouters notes where a machine has been.
func (l *layout) addRouters(m *machine, stays []stay) {
	for _, past := range stays {
		l.sites[m.site].routers[past.Router], l.mentioned[past.spot()] = true, true
	}
}

// addPoll notes the node that a machine has polled last.
func (l *layout) addPoll(m *machine, via string) {
	l.polled[via] = true
	if host := l.nodes[via]; host != nil && host.name != m.site {
		host.guests = append(host.guests, m.Agent)
	}
}

// addStays gives the stays of an account to their sites. If the site of an earlier stay is gone, it has most likely
// got another name, so the stay follows its machine. The counts of a revoked agent are no longer believed.
func (l *layout) addStays(name string, a *account) {
	var present *site
	if m := l.machines[name]; m != nil {
		present = l.sites[m.site]
		if m.reported == a.Place.spot {
			a.Stays[a.Stay].Site = m.site
		}
		if m.free && !present.roams(m) {
			present = nil // the bill of its SIM is not that of the site which it visits
		}
	} else if id, ok := strings.CutPrefix(name, nodeAccount("")); !ok {
		return
	} else if l.nodes[id] != nil {
		a.Stays[a.Stay].Site = l.nodes[id].name
	}
	for i, past := range a.Stays {
		st := l.sites[past.Site]
		if i != int(a.Stay) {
			st = l.siteOfStay(past)
		}
		if !isAway(past.Site) {
			st = cmp.Or(st, present)
		}
		if st != nil && (!a.isFree(past.Router) || !st.frees(past.Router)) {
			st.stays = append(st.stays, stayID{name, uint8(i)})
		}
	}
}
