package polls

import (
	"sync"

	"redflag/api"
	"redflag/internal/wire/shortpoll"
)

// repeatable has the last whole poll and the last pass of each agent. The zero value is ready, and safe for
// concurrent use.
type repeatable struct {
	mu     sync.Mutex
	by     map[string]remembered
	passes map[shortpoll.PassID]*pass
}

type remembered struct {
	poll *request // must not be changed, only replaced
	pass *pass    // may be nil
}

func (r *repeatable) get(agentID string) (*request, *pass) {
	r.mu.Lock()
	defer r.mu.Unlock()
	have := r.by[agentID]
	return have.poll, have.pass
}

// put remembers a poll whose agent now gets the answer resp.
func (r *repeatable) put(agentID string, req request, resp *api.PollResponse) {
	req.PollRequest = shortpoll.Repeatable(&req.PollRequest)
	req.LastIndex, req.admitted = resp.Index, false
	req.repeated = true
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.by == nil {
		r.by, r.passes = map[string]remembered{}, map[shortpoll.PassID]*pass{}
	}
	r.forgetLocked(agentID)
	r.by[agentID] = remembered{poll: &req}
}

// grant replaces the pass of an agent.
func (r *repeatable) grant(p *pass) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if poll := r.by[p.holder.ID].poll; poll != nil {
		r.forgetLocked(p.holder.ID)
		r.by[p.holder.ID], r.passes[p.ID] = remembered{poll, p}, p
	}
}

// ofPass returns a pass and the poll of its holder, or nil twice.
func (r *repeatable) ofPass(id shortpoll.PassID) (*pass, *request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.passes[id]; p != nil {
		return p, r.by[p.holder.ID].poll
	}
	return nil, nil
}

func (r *repeatable) sweep(polls func(agentID string) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.by {
		if !polls(id) {
			r.forgetLocked(id)
		}
	}
}

func (r *repeatable) forgetLocked(agentID string) {
	if p := r.by[agentID].pass; p != nil {
		delete(r.passes, p.ID)
	}
	delete(r.by, agentID)
}
