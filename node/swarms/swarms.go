package swarms

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/node/nodes"
	"redflag/node/web"
	"redflag/trust/pki"
)

// reportExpiry is how long a node keeps an agent's report about a payload.
const reportExpiry = 24 * time.Hour

// reports holds the latest report of each agent about each payload: how much the agent
// has, and with which peers it exchanges pieces. A restart loses the reports; agents
// send them again while they fetch or seed a payload.
type reports struct {
	mu     sync.Mutex
	byHash map[string]map[string]api.SwarmMember // by info hash and agent
	sites  map[string]string                     // the site from which each agent last announced
}

// TakeReports records what an agent reports about its payloads.
func (t *Tracker) TakeReports(id pki.Identity, swarms []api.SwarmMember, now time.Time) {
	t.reports.take(id, swarms, now)
}

func newReports() *reports {
	return &reports{byHash: map[string]map[string]api.SwarmMember{}, sites: map[string]string{}}
}

func (s *reports) take(id pki.Identity, swarms []api.SwarmMember, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range swarms {
		m.ID, m.Region, m.Site, m.Node, m.Seen = id.ID, id.Region, s.sites[id.ID], false, now
		m.Banned = slices.DeleteFunc(slices.Clone(m.Banned[:min(len(m.Banned), api.MaxSources)]), func(id string) bool { return !api.ValidID(id) })
		if s.byHash[m.InfoHash] == nil {
			s.byHash[m.InfoHash] = map[string]api.SwarmMember{}
		}
		s.byHash[m.InfoHash][id.ID] = m
	}
}

func (s *reports) of(hash string) map[string]api.SwarmMember {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.byHash[hash])
}

func (s *reports) sweep(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for hash, members := range s.byHash {
		maps.DeleteFunc(members, func(_ string, m api.SwarmMember) bool { return now.Sub(m.Seen) > reportExpiry })
		if len(members) == 0 {
			delete(s.byHash, hash)
		}
	}
	s.forgetSites()
}

// swarmHere returns the members of a payload's swarm that this node knows, by ID: the
// agents that poll this node, and the node itself.
func (t *Tracker) swarmHere(hash string) map[string]api.SwarmMember {
	members := t.reports.of(hash)
	if s, ok := t.payloads.Swarm.Stats(hash); ok {
		if members == nil {
			members = map[string]api.SwarmMember{}
		}
		members[t.replica.ID] = api.SwarmMember{
			InfoHash: hash, ID: t.replica.ID, Region: t.replica.Region, Node: true, Seen: time.Now().UTC(),
			Transfer: s.Transfer, Wasted: s.Wasted, Corrupt: s.Corrupt, Peers: s.Peers, Sources: s.Sources,
			Took:     api.Duration(s.Took),
			Download: api.SwarmRate{Cap: t.rateLimits.DownloadRate()}, Upload: api.SwarmRate{Cap: t.rateLimits.Upload.Rate()},
		}
	}
	return members
}

// MeshSwarm tells another node which members of a swarm this node knows.
func (t *Tracker) MeshSwarm(r *http.Request) (any, error) {
	return t.swarmHere(r.PathValue("hash")), nil
}

// swarmEverywhere returns the members of a swarm that the living nodes know, by ID.
func (t *Tracker) swarmEverywhere(ctx context.Context, hash string) map[string]api.SwarmMember {
	merged := t.swarmHere(hash)
	if merged == nil {
		merged = map[string]api.SwarmMember{}
	}
	for _, a := range nodes.Ask[map[string]api.SwarmMember](ctx, t.nodes, nodes.Request{Path: "/v1/mesh/swarms/" + hash}) {
		for id, v := range a.Value {
			if have, ok := merged[id]; !ok || have.Seen.Before(v.Seen) {
				merged[id] = v
			}
		}
	}
	return merged
}

// membersOf returns the members of the swarms of an artifact and of its deltas, by ID. A member of several
// swarms is listed for the whole payload, with the bytes that it has sent in all of these swarms.
func (t *Tracker) membersOf(ctx context.Context, a *api.Artifact) map[string]api.SwarmMember {
	var wg sync.WaitGroup
	files := a.DeltaFiles()
	deltas := make([]map[string]api.SwarmMember, len(files))
	for i, d := range files {
		wg.Go(func() { deltas[i] = t.swarmEverywhere(ctx, d.InfoHash) })
	}
	all := t.swarmEverywhere(ctx, a.InfoHash)
	wg.Wait()
	for _, members := range deltas {
		for id, m := range members {
			if whole, ok := all[id]; ok {
				whole.Transfer.ToPeers += m.Transfer.ToPeers
				whole.ToSite += m.ToSite
				m = whole
			}
			all[id] = m
		}
	}
	return all
}

// ShowSwarm returns how much of a rollout's payload each node and agent has, and from
// which peers it came.
func (t *Tracker) ShowSwarm(r *http.Request) (any, error) {
	rollout, err := t.replica.Rollout(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	artifact, ok := t.replica.State().Artifact(rollout.Artifact, rollout.Version)
	if !ok {
		return nil, api.Errorf(api.CodeNotFound, "rollout %s has no payload", rollout.ID).
			WithHint("choose a rollout of the kind install: redflag rollout list")
	}
	s := api.Swarm{
		RolloutID: rollout.ID, Artifact: artifact.Name, Version: artifact.Version,
		InfoHash: artifact.InfoHash, Length: artifact.Length, Agents: rollout.Agents,
	}
	var longest int64 // size of the largest download of any agent, in bytes
	for _, m := range t.membersOf(r.Context(), &artifact) {
		s.Members = append(s.Members, m)
		if m.Node {
			s.NodeCopies += float64(m.Transfer.ToPeers) / float64(artifact.Length)
			continue
		}
		s.Bytes.Add(m.BySource())
		s.Makespan, longest = max(s.Makespan, m.Took), max(longest, m.Transfer.Total)
	}
	slices.SortFunc(s.Members, func(a, b api.SwarmMember) int {
		return cmp.Or(-cmp.Compare(web.Btoi(a.Node), web.Btoi(b.Node)), cmp.Compare(a.Region, b.Region), cmp.Compare(a.ID, b.ID))
	})
	s.Sites = sitesOf(s.Members)
	s.Bound = boundOf(min(longest, s.Length), s.Members, float64(t.replica.Settings().Int(api.SettingNodeSeedRatio))/100)
	s.Forecast = forecast(s.Members, t.siteLabel, time.Now())
	return s, nil
}
