package sites

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/nodes"
)

// Accounts are saved rarely, because every record crosses the link of every node. A node that needs current
// figures asks the others for the reports that they have received.

const (
	pathNews = "/v1/mesh/sites"
	// maxReports is the number of reports that fit into one answer, and maxRounds that of the answers for one survey.
	maxReports = 2500
	maxRounds  = 200
)

// question asks for the reports of some accounts or, without any, about the whole fleet.
type question struct {
	Accounts []string `json:"accounts,omitempty"`
	// Heard has news.Now of the last answer of each node about the whole fleet.
	Heard map[string]int64 `json:"heard,omitempty"`
}

type news struct {
	// Now is the time before which Reports is complete. More says that later ones did not fit.
	More    bool              `json:"more,omitempty"`
	Now     int64             `json:"now"`
	Reports map[string]report `json:"reports,omitempty"`
	// Online and Differing are sets of agents. Those in Differing lack an assigned version.
	Online    []byte `json:"online,omitempty"`
	Differing []byte `json:"differing,omitempty"`
}

// meshNews answers the question of another node.
func (s *Sites) meshNews(_ *http.Request, q question) (any, error) {
	if q.Accounts == nil || slices.Contains(q.Accounts, nodeAccount(s.cfg.Replica.ID)) {
		s.takeOwn()
	}
	out := s.reports(q)
	if out.shorten(); q.Accounts == nil && !out.More {
		sets := s.census()
		out.Online, out.Differing = sets.Online, sets.Differing
	}
	return out, nil
}

// reports returns those that this node has received, and the other has asked for.
func (s *Sites) reports(q question) (out news) {
	self := s.cfg.Replica.ID
	s.mu.Lock()
	defer s.mu.Unlock()
	out.Now, out.Reports = s.cfg.Clock().UnixMicro(), map[string]report{}
	names := slices.Values(q.Accounts)
	if q.Accounts == nil {
		names = maps.Keys(s.accounts)
	}
	for name := range names {
		if a := s.accounts[name]; a != nil && a.Via == self && a.At >= q.Heard[self] {
			out.Reports[name] = a.report
		}
	}
	return out
}

// shorten leaves out the latest reports if there are too many.
func (n *news) shorten() {
	if len(n.Reports) <= maxReports {
		return
	}
	var times []int64
	for _, r := range n.Reports {
		times = append(times, r.At)
	}
	slices.Sort(times)
	n.Now, n.More = times[maxReports-1]+1, true
	maps.DeleteFunc(n.Reports, func(_ string, r report) bool { return r.At >= n.Now })
}

// census returns the sets of agents that this node knows.
func (s *Sites) census() (out news) {
	var online, differing []string
	st := s.cfg.Replica.State()
	s.cfg.Presence.EachOnline(api.Selector{All: true}, func(a *api.Agent, _ *api.Presence) { online = append(online, a.ID) })
	for id, p := range s.cfg.Presence.Here() {
		if s.pollsHere(id) && len(s.cfg.Metadata.Lacks(id, p)) > 0 {
			differing = append(differing, id)
		}
	}
	out.Online, _ = st.AgentSet(online) // writing to memory does not fail
	out.Differing, _ = st.AgentSet(differing)
	return out
}

func (s *Sites) pollsHere(agent string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.accounts[agent]
	return a == nil || a.Via == s.cfg.Replica.ID
}

// hearOf takes the reports of a site from the nodes that its machines may poll.
func (s *Sites) hearOf(ctx context.Context, st *site) {
	names, regions := st.accounts(), map[string]bool{st.host().Region: true}
	s.mu.Lock()
	for _, name := range names {
		if a := s.accounts[name]; a != nil && a.Via != s.cfg.Replica.ID {
			if n, ok := s.cfg.Replica.State().Node(a.Via); ok {
				regions[n.Region] = true
			}
		}
	}
	s.mu.Unlock()
	for region := range regions {
		s.hear(ctx, nodes.Request{Path: pathNews, Body: question{Accounts: names}, Region: region, Quiet: true})
	}
}

// hearOfAll takes the reports of all nodes, and returns the agents that are online and those that differ.
func (s *Sites) hearOfAll(ctx context.Context) (online, differing map[string]bool) {
	online, differing = map[string]bool{}, map[string]bool{}
	count := func(n news) {
		s.addAgents(online, n.Online)
		s.addAgents(differing, n.Differing)
	}
	count(s.census())
	for round, more := 0, true; more && round < maxRounds; round++ {
		s.mu.Lock()
		q := question{Heard: maps.Clone(s.heard)}
		s.mu.Unlock()
		more = false
		for _, a := range s.hear(ctx, nodes.Request{Path: pathNews, Body: q}) {
			count(a.Value)
			s.mu.Lock()
			s.heard[a.ID], more = a.Value.Now, more || a.Value.More
			s.mu.Unlock()
		}
	}
	return online, differing
}

func (s *Sites) hear(ctx context.Context, r nodes.Request) []nodes.Answer[news] {
	answers := nodes.Ask[news](ctx, s.cfg.Nodes, r)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range answers {
		for name, r := range a.Value.Reports {
			if known := s.accounts[name]; known == nil || r.At > known.At {
				s.take(name, r)
			}
		}
	}
	return answers
}

func (s *Sites) addAgents(to map[string]bool, encoded []byte) {
	if set, err := state.DecodeAgents(encoded); err == nil {
		for _, a := range s.cfg.Replica.State().AgentsOf(set) {
			to[a.ID] = true
		}
	}
}
