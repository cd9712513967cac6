package presence

import (
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"redflag/api"
)

const (
	// copyMemory is how long an agent counts as copied after two processes were last
	// seen to take turns.
	copyMemory = 10 * time.Minute
	// stableAfter is how long a process must run for its exit not to count towards a restart loop.
	stableAfter = 10 * time.Minute
	// maxInstance bounds the name that a process gives itself, in bytes.
	maxInstance = 64
)

// copies notices that several processes poll with the identity of one agent, because a
// data directory was copied: for example with the image of a machine. Each process has a
// random name. After a restart an earlier name never comes back; after a copy it does. The
// zero value is ready, and safe for concurrent use.
type copies struct {
	mu sync.Mutex
	by map[string]*callers // by agent
}

// callers are the last two processes that polled for an agent.
type callers struct {
	latest, earlier caller
	began           time.Time // when latest first polled
	since           time.Time // when an earlier process last came back
	polled          time.Time
	restarts        int // see api.Process
}

type caller struct{ instance, addr string }

// NoteProcess records which process sent a poll. It adds this process to p, along with the addresses of the
// processes that share the agent's identity.
func (g *Registry) NoteProcess(instance, remoteAddr string, p *api.Presence) {
	p.Process, p.Copies = g.copies.note(p.AgentID, callerOf(instance, remoteAddr), p.LastPoll)
}

// loopRestarts is the number of restarts in quick succession that count as a loop.
const loopRestarts = 4

// RestartsInALoop reports whether the processes of an agent end again and again soon after their start.
func RestartsInALoop(p *api.Presence) bool { return p.Process.Restarts >= loopRestarts }

// callerOf returns the process that sent a request.
func callerOf(instance, remoteAddr string) caller {
	host, _, err := net.SplitHostPort(remoteAddr)
	if err != nil {
		host = remoteAddr
	}
	return caller{instance[:min(len(instance), maxInstance)], host}
}

// note records a poll, and returns its process and the addresses of the processes that share
// the agent's identity; nil if there is one.
func (c *copies) note(agent string, from caller, now time.Time) (api.Process, []string) {
	if from.instance == "" {
		return api.Process{}, nil // the agent does not name its process
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by == nil {
		c.by = map[string]*callers{}
	}
	k := c.by[agent]
	if k == nil {
		k = &callers{latest: from, began: now}
		c.by[agent] = k
	}
	if now.Sub(k.began) > stableAfter {
		k.restarts = 0
	}
	if from.instance != k.latest.instance {
		k.restarts++
		if from.instance == k.earlier.instance {
			k.since, k.restarts = now, 0
		}
		k.earlier, k.began = k.latest, now
	}
	k.latest, k.polled = from, now
	process := api.Process{Instance: from.instance, Addr: from.addr, Since: k.began, Restarts: k.restarts}
	if k.since.IsZero() || now.Sub(k.since) > copyMemory {
		return process, nil
	}
	return process, []string{k.earlier.addr, k.latest.addr}
}

// copyOverlap is how long two processes must have polled two nodes at the same time to count as
// copies. An agent that restarts may choose another node, and clocks differ a little.
const copyOverlap = time.Minute

// copiesOf returns the addresses of the processes if two nodes hear from two processes of one
// agent at the same time.
func copiesOf(a, b *api.Presence) []string {
	if a.Process.Instance == "" || b.Process.Instance == "" || a.Process.Instance == b.Process.Instance {
		return nil
	}
	from, to := a.Process.Since, a.LastPoll
	if b.Process.Since.After(from) {
		from = b.Process.Since
	}
	if b.LastPoll.Before(to) {
		to = b.LastPoll
	}
	if to.Sub(from) < copyOverlap {
		return nil
	}
	return []string{a.Process.Addr, b.Process.Addr}
}

// sweep forgets agents that poll elsewhere or no more.
func (c *copies) sweep(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.by, func(_ string, k *callers) bool { return now.Sub(k.polled) > presenceExpiry })
}

// Copied returns the agents of which several processes poll this node, in order.
func (g *Registry) Copied() []api.Presence {
	var out []api.Presence
	g.last.mu.RLock()
	defer g.last.mu.RUnlock()
	if time.Since(g.last.copied) >= copyMemory { // the health check calls this every second
		return nil
	}
	for _, p := range g.last.byID {
		if len(p.Copies) > 0 && time.Since(p.LastPoll) < copyMemory {
			out = append(out, *p)
		}
	}
	slices.SortFunc(out, func(a, b api.Presence) int { return strings.Compare(a.AgentID, b.AgentID) })
	return out
}
