package polls

import (
	"cmp"
	"math/bits"
	"math/rand/v2"
	"sync"
	"time"

	"redflag/api"
	"redflag/node/web"
)

const (
	// overload is the factor by which polls may exceed the budget before the node refuses
	// some. After the failure of another node, many agents come at once with short intervals.
	overload = 2
	// agentPolls is the number of polls per second that any agent can send. One with work to do
	// sends half as many, because it waits 200 ms after each.
	agentPolls = 10
	// agentShare is the part of a large budget, as a divisor, that one agent can use.
	agentShare = 100
	// agentBurst is the number of seconds of an agent's polls that can come at once.
	agentBurst = 10
	// paceMemory is the number of missed polls after which an agent no longer counts.
	paceMemory = 3
	// waitingInterval is the first poll interval of an agent with a command whose wait can end at any time. It
	// grows to a waitingShare of the time that the command has waited, up to the idle interval.
	waitingInterval = 15 * time.Second
	waitingShare    = 10
	// firstPolls is the number of first polls per second that a node plans for. Each first poll needs a full
	// TLS handshake.
	firstPolls = 500
)

// pace chooses the time of each agent's next poll, so that the polls stay within the node's
// budget. It adds up how often all agents should poll by their settings. If that exceeds the
// budget, it stretches all intervals by the same factor.
type pace struct {
	mu     sync.Mutex
	agents map[string]paced
	demand float64 // polls per second of all agents, without stretching
	each   web.Sources
	limit  web.LiveRate
}

// paced is the state of one agent.
type paced struct {
	base    time.Duration // interval without stretching
	until   time.Time     // without another poll, the agent counts until then
	failing int           // consecutive polls with ActivityFailing since the last command
	waiting time.Time     // since when a command waits; zero if none does
}

func newPace() *pace {
	return &pace{agents: map[string]paced{}}
}

// admit returns an error if there are too many polls, of this agent or of all. The error says when
// to try again. The agent's own limit comes first: beyond it, an agent takes nothing from the others.
func (p *pace) admit(agentID string, budget int) error {
	var err *api.Error
	most := max(agentPolls, budget/agentShare)
	switch {
	case !p.each.Allow(agentID, time.Now(), 60*most, agentBurst*most):
		err = api.Errorf(api.CodeRateLimited, "agent %s sends more than %d polls per second", agentID, most)
	case !p.limit.Of(overload * budget).Allow():
		err = api.Errorf(api.CodeRateLimited, "this node gets too many polls").
			WithHint("use another node, or raise the setting %s", api.SettingPollBudget)
	default:
		return nil
	}
	err.RetryAfter = api.Duration(time.Second + rand.N(4*time.Second))
	return err
}

// pressure says how close the node is to refusing polls. At 1, half of the burst is used up.
func (p *pace) pressure(budget int) float64 {
	limit := p.limit.Of(overload * budget)
	return 2 * (1 - limit.Tokens()/float64(limit.Burst()))
}

// startSpread returns the time that the first polls of all agents need, at most idle. It grows in
// steps, because agents write each change to their disks.
func (p *pace) startSpread(idle time.Duration) api.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	seconds := uint(len(p.agents) / firstPolls)
	if seconds == 0 {
		return 0
	}
	return api.Duration(min(time.Second<<bits.Len(seconds), idle))
}

// spread returns a random time within which all agents can poll, for a moment that they all wait for.
func (p *pace) spread(s api.Settings, budget int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return rand.N(max(min(s.Duration(api.SettingPollIdle), waitingInterval), time.Duration(len(p.agents)/budget)*time.Second))
}

// knows reports whether an agent polls this node.
func (p *pace) knows(agentID string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.agents[agentID]
	return ok
}

// usual returns the average interval that preceded the agent's current poll.
func (p *pace) usual(agentID string, idle time.Duration, budget int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	base := cmp.Or(p.agents[agentID].base, idle)
	return time.Duration(float64(base) * p.stretchLocked(agentID, base, budget))
}

// sendAway notes that an agent was told to come back at another time than next has chosen.
func (p *pace) sendAway(agentID string, away time.Duration, now time.Time) api.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := p.agents[agentID]
	a.until = now.Add(max(a.until.Sub(now), 2*away))
	p.agents[agentID] = a
	return api.Duration(away)
}

// next returns the time until the agent's next poll. sent is true if the agent got a command, and
// waits is true if a command for the agent waits, and nobody knows until when.
func (p *pace) next(agentID string, s api.Settings, budget int, activity api.Activity, sent, waits bool, now time.Time) api.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := p.agents[agentID]
	if a.failing++; sent || activity != api.ActivityFailing {
		a.failing = 0
	}
	var waited time.Duration
	switch {
	case !waits:
		a.waiting = time.Time{}
	case sent || a.waiting.IsZero():
		a.waiting, waited = now, 1
	default:
		waited = max(1, now.Sub(a.waiting))
	}
	base := interval(s, activity, sent, waited, a.failing)
	stretched := time.Duration(float64(base) * p.stretchLocked(agentID, base, budget))
	a.base, a.until = base, now.Add(paceMemory*stretched)
	p.setLocked(agentID, a)
	return api.Duration(stretched/2 + rand.N(stretched))
}

// stretchLocked returns the factor for all intervals, at least 1.
func (p *pace) stretchLocked(agentID string, base time.Duration, budget int) float64 {
	demand := p.demand + 1/base.Seconds()
	if have, ok := p.agents[agentID]; ok {
		demand -= 1 / have.base.Seconds()
	}
	return max(1, demand/float64(budget))
}

// load returns the share of the budget that the agents need, in percent.
func (p *pace) load(budget int) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int(100 * p.demand / float64(budget))
}

// rate returns the polls per second that the agents' settings ask for.
func (p *pace) rate() float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.demand
}

func (p *pace) setLocked(agentID string, a paced) {
	if have, ok := p.agents[agentID]; ok {
		p.demand -= 1 / have.base.Seconds()
	}
	p.agents[agentID] = a
	p.demand += 1 / a.base.Seconds()
}

// sweep deletes agents that no longer poll this node. It computes the demand again, so that
// rounding errors do not accumulate.
func (p *pace) sweep(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.demand = 0
	for id, a := range p.agents {
		if now.After(a.until) {
			delete(p.agents, id)
			continue
		}
		p.demand += 1 / a.base.Seconds()
	}
}

// interval returns the poll interval of an agent without stretching. waited is 0 unless a command waits.
func interval(s api.Settings, activity api.Activity, sent bool, waited time.Duration, failing int) time.Duration {
	key := api.SettingPollIdle
	switch {
	case sent:
		key = api.SettingPollPending
	case activity == api.ActivityDownloading:
		key = api.SettingPollDownloading
	case activity == api.ActivityInstalling:
		key = api.SettingPollInstalling
	case activity == api.ActivityFailing: // doubles up to the idle interval, so that a retry by an operator is not late
		base := s.Duration(api.SettingPollFailing)
		return max(base, min(base<<min(failing-1, 20), s.Duration(api.SettingPollIdle)))
	case activity == api.ActivityDegraded:
		key = api.SettingPollDegraded
	case waited > 0:
		return max(s.Duration(api.SettingPollPending), min(s.Duration(api.SettingPollIdle), max(waitingInterval, waited/waitingShare)))
	}
	return s.Duration(key)
}
