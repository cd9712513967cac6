package presence

import (
	"maps"
	"slices"
	"sync"
	"time"

	"redflag/api"
)

// presenceExpiry is how long a node keeps an agent's last poll.
const presenceExpiry = 7 * 24 * time.Hour

// lastPolls contains the last poll of each agent that polls this node. A crash loses it; the
// next polls of the agents restore it.
type lastPolls struct {
	mu   sync.RWMutex
	byID map[string]*api.Presence // the values must not be changed, only replaced
	// copied is the time of the last poll that had Copies.
	copied time.Time
}

func newLastPolls() *lastPolls { return &lastPolls{byID: map[string]*api.Presence{}} }

func (p *lastPolls) put(v *api.Presence) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byID[v.AgentID] = v; len(v.Copies) > 0 && v.LastPoll.After(p.copied) {
		p.copied = v.LastPoll
	}
}

// one returns the last poll of an agent, or nil.
func (p *lastPolls) one(id string) *api.Presence {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.byID[id]
}

// get returns the last polls of the given agents, by ID. With nil it returns those of all agents.
func (p *lastPolls) get(ids []string) map[string]*api.Presence {
	p.mu.RLock()
	defer p.mu.RUnlock()
	out := make(map[string]*api.Presence, len(ids))
	for _, id := range ids {
		if v, ok := p.byID[id]; ok {
			out[id] = v
		}
	}
	return out
}

// all returns the last polls in any order. It does not look at them, because every poll waits for the lock.
func (p *lastPolls) all() []*api.Presence {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return slices.AppendSeq(make([]*api.Presence, 0, len(p.byID)), maps.Values(p.byID))
}

func byAgent(polls []*api.Presence) map[string]*api.Presence {
	out := make(map[string]*api.Presence, len(polls))
	for _, v := range polls {
		out[v.AgentID] = v
	}
	return out
}

func (p *lastPolls) sweep(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.byID, func(_ string, v *api.Presence) bool { return now.Sub(v.LastPoll) > presenceExpiry })
}

// mergeNewer copies polls from b to a unless a has a later poll of the same agent. It notices
// agents of which different processes poll different nodes.
func mergeNewer(a, b map[string]*api.Presence) {
	for id, v := range b {
		have, ok := a[id]
		if !ok {
			a[id] = v
			continue
		}
		if have.LastPoll.After(v.LastPoll) {
			have, v = v, have
		}
		if addrs := copiesOf(have, v); addrs != nil && len(v.Copies) == 0 {
			copied := *v
			copied.Copies, v = addrs, &copied
		}
		a[id] = v
	}
}
