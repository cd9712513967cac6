// Package sites knows which machines share a link, what RedFlag has cost each link, and which downloads
// fit into its allowance.
//
// Its facts are claims of agents, and are not in the replicated log. So it may delay a download, but must
// never decide what a machine installs, or when a machine changes.
package sites

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/net/lan"
	"redflag/internal/net/meter"
	"redflag/node/metadata"
	"redflag/node/nodes"
	"redflag/node/observed"
	"redflag/node/presence"
	"redflag/node/replica"
	"redflag/node/view"
)

// Config configures Sites. Every field is required.
type Config struct {
	Replica  *replica.Replica
	Nodes    *nodes.Nodes
	Presence *presence.Registry
	Metadata *metadata.Metadata
	// Meter counts the traffic of this node.
	Meter    *meter.Meter
	NonVoter bool
	// Current reports whether this node has copied the records of the others.
	Current func() bool
	Clock   func() time.Time
	Logger  hclog.Logger
}

// Sites has an account for each machine, and adds them up by site. It is safe for concurrent use.
type Sites struct {
	// Conditions returns a function that gives the present condition of an agent. Set it before the first request.
	Conditions func(context.Context) func(*api.Agent) api.Condition

	cfg     Config
	store   *observed.Store
	started time.Time
	work    chan struct{} // signalled when Run has something to do

	grouping sync.Mutex // held while a layout is made
	layout   atomic.Pointer[layout]
	moved    atomic.Bool // a machine is not where the layout has it
	changes  backoff.Signal
	view     lan.View

	mu       sync.Mutex
	accounts map[string]*account  // by agent, or by nodeAccount
	due      map[string]time.Time // when accounts are to be saved
	heard    map[string]int64     // by node: the time up to which this node has its reports
}

// New returns Sites without accounts. Call Open before anything else.
func New(cfg Config) *Sites {
	s := &Sites{
		cfg: cfg, started: cfg.Clock(), work: make(chan struct{}, 1),
		accounts: map[string]*account{}, due: map[string]time.Time{}, heard: map[string]int64{},
	}
	s.layout.Store(&layout{})
	return s
}

func (s *Sites) wake() {
	select {
	case s.work <- struct{}{}:
	default:
	}
}

// Of returns the site of an agent that has said which router it is behind, or else "".
func (s *Sites) Of(agent string) string {
	if m := s.current().machines[agent]; m != nil && m.Router != "" {
		return m.site
	}
	return ""
}

// Namer returns a function that returns the name of an agent's site, as listings have it now.
// A site that has machines outside of the view is called Shared.
func (s *Sites) Namer(v *view.View) func(agent string) string {
	l, inside := s.current(), map[string]bool{}
	return func(agent string) string {
		m := l.machines[agent]
		if m == nil {
			return ""
		}
		if _, known := inside[m.site]; !known {
			inside[m.site] = v.Has(l.sites[m.site].agents...)
		}
		if !inside[m.site] {
			return Shared
		}
		return m.site
	}
}

// Shared stands for the name of a site that has machines outside of a reader's scope.
const Shared = "(shared)"

// AgentsOf returns the agents of a site. The caller must not change them.
func (s *Sites) AgentsOf(name string) []string {
	if st := s.current().sites[name]; st != nil {
		return st.agents
	}
	return nil
}

// RateLimits returns the caps of the site that an agent is in. Those in its own settings may be meant for another site.
func (s *Sites) RateLimits(agent *api.Agent, now time.Time) (down, up api.Rate) {
	l, st := s.current(), s.cfg.Replica.State()
	down, up = st.SettingsFor(agent.Target()).SiteCaps(now)
	if m := l.machines[agent.ID]; m != nil && m.label() != m.site {
		hostDown, hostUp := st.SettingsFor(l.sites[m.site].host().SettingsTarget).SiteCaps(now)
		return down.Lower(hostDown), up.Lower(hostUp)
	}
	return down, up
}

// Behind implements nodes.Nodes.Behind. A node without a vote spares the link of the site that it is in, unless it mainly serves
// other sites. Until machines poll its region it cannot know where it is, and spares its own. Other regions rely on the copies of
// a voter.
func (s *Sites) Behind(node string) string {
	enrolled, known := api.Node{NonVoter: s.isNonVoter(), Region: s.cfg.Replica.Region, MeshAddr: s.cfg.Replica.MeshAddr}, true
	if node != s.cfg.Replica.ID {
		enrolled, known = s.cfg.Replica.State().Node(node)
	}
	if !known || !enrolled.NonVoter {
		return ""
	}
	l := s.current()
	if st := l.nodes[node]; st != nil && (!st.isHub() || s.hasDataCap(st)) {
		return st.name
	}
	if addr, err := netip.ParseAddrPort(enrolled.MeshAddr); l.served[enrolled.Region] || err == nil && addr.Addr().IsLoopback() {
		return ""
	}
	return nodeAccount(node)
}

func (s *Sites) hasDataCap(st *site) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.termsOf(st).limit > 0
}

// Own is the site that a node is in.
type Own struct {
	Name string // "" if the node is in none
	// Download and Upload are the node's part of the site's caps, which it shares with the machines that poll it.
	Download, Upload api.Rate
	Networks         []netip.Prefix
	Scheduled        bool // the caps change with the time
}

// Own returns the site of this node.
func (s *Sites) Own(now time.Time) Own {
	st := s.current().nodes[s.cfg.Replica.ID]
	if st == nil {
		return Own{}
	}
	settings, nodes := s.cfg.Replica.State().SettingsFor(st.host().SettingsTarget), api.Rate(len(st.nodes))
	down, up := settings.SiteCaps(now)
	if !s.isNonVoter() || st.isHub() { // caps for all sites are not meant for a data centre that has a machine beside its node
		if allDown, allUp := s.cfg.Replica.State().SettingsFor(api.SettingsTarget{Region: st.host().Region}).SiteCaps(now); down == allDown && up == allUp {
			down, up = api.Unlimited, api.Unlimited
		}
	}
	return Own{st.name, down / nodes, up / nodes, settings.SiteNetworks(), settings.Get(api.SettingSiteSchedule) != ""}
}

// Changes reports that machines or nodes may be in other sites.
func (s *Sites) Changes() *backoff.Signal { return &s.changes }

// Findings returns the sites that pay for several copies, or whose allowance is low or keeps a download waiting.
// It returns a CodeBehind error while this node may lack accounts.
func (s *Sites) Findings() (found []state.Finding, _ error) {
	if !s.cfg.Current() {
		return nil, api.Errorf(api.CodeBehind, "node %s has not copied the sites' data usage yet", s.cfg.Replica.ID)
	}
	now := s.cfg.Clock()
	limited := s.isSet(api.SettingSiteMonthlyLimit)
	open := s.openCopiesEvents()
	for _, st := range s.current().sites {
		found = append(found, s.copiesFindings(st, open[st.name], now)...)
		if limited {
			found = append(found, s.dataCapFindings(st, now)...)
		}
	}
	return found, nil
}

// take books a report. The caller holds mu.
func (s *Sites) take(name string, r report) {
	a := s.accounts[name]
	if a == nil {
		a = newAccount(r)
		s.accounts[name] = a
		s.moved.Store(true)
	}
	if !a.placedLike(&r) || a.Via != r.Via && !s.layout.Load().polled[r.Via] {
		s.moved.Store(true)
	}
	a.take(r)
}
