package presence

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/waits"
)

// MissedWindows is the Part of an api.EventRolloutWaiting about machines that are always off in their windows.
const MissedWindows = "missed_windows"

// tooManyMisses is the number of missed windows at which a machine needs another window.
const tooManyMisses = 3

// miss counts the absences of an agent in which a window for its work has passed. One long absence counts once, so
// the machine was online between any two of them.
type miss struct {
	Count int `json:"count"`
	// Windows are those of the settings and of the machine. Other windows begin a new count.
	Windows string `json:"windows"`
}

// misses has the agents that have missed a window. The zero value is ready.
type misses struct {
	mu   sync.Mutex
	byID map[string]miss
}

func (m *misses) get(id string) miss {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.byID[id]
}

func (m *misses) all() map[string]miss {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.byID)
}

func (m *misses) set(id string, v miss) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if v.Count == 0 {
		delete(m.byID, id)
		return
	}
	if m.byID == nil {
		m.byID = map[string]miss{}
	}
	m.byID[id] = v
}

// noteWindows compares a poll with the one before it, which is nil for the first at this node.
func (g *Registry) noteWindows(st *state.Machine, before, p *api.Presence) {
	m := g.misses.get(p.AgentID)
	switch {
	case before == nil && m.Count == 0:
		if isRecorded(st, p.AgentID) { // another node has counted, or this one before its restart
			g.misses.set(p.AgentID, miss{Count: tooManyMisses, Windows: windowsOf(st, p)})
		}
	case before != nil && (m.Count > 0 || isBack(before, p)):
		g.misses.set(p.AgentID, m.after(st, before, p))
	}
}

// isBack reports whether an agent that was waiting for a window has been away.
func isBack(before, p *api.Presence) bool {
	if p.LastPoll.Sub(before.LastPoll) <= DueWithin(before, 0) {
		return false
	}
	waiting := false
	EachStep(before, func(_ string, s Step) { waiting = waiting || waits.IsCalendar(s.Wait.Code) })
	return waiting
}

// after returns the count after a poll. It outlasts a rollout, which may expire and come again, and ends when the
// machine is on in a window.
func (m miss) after(st *state.Machine, before, p *api.Presence) miss {
	kind, plan, hasWork := st.PlanOf(FirstChange(st, p.AgentID))
	agent, _, _ := st.Member(p.AgentID)
	calendar := waits.NewCalendar(cmp.Or(kind, api.KindInstall), plan.Urgent, plan.Windows, st.SettingsFor(agent.Target()), p.Machine)
	if calendar.Open(p.LastPoll) {
		return miss{}
	}
	if before.LastPoll.Before(waits.LiftEnd(&plan, p.Protocol)) { // the windows did not count, so it has missed none
		return m
	}
	if windows := windowsOf(st, p); windows != m.Windows {
		m = miss{Windows: windows}
	}
	if !hasWork || !isBack(before, p) {
		return m
	}
	if opened, _ := calendar.Next(before.LastPoll); !opened.IsZero() && opened.Before(p.LastPoll) {
		m.Count++
	}
	return m
}

// FirstChange returns the first rollout that has yet to change a machine, or "".
func FirstChange(st *state.Machine, agent string) string {
	for _, c := range st.UnfinishedCommands(agent) {
		if c.Kind.ChangesMachine() {
			return c.RolloutID
		}
	}
	return ""
}

func windowsOf(st *state.Machine, p *api.Presence) string {
	agent, _, _ := st.Member(p.AgentID)
	return st.SettingsFor(agent.Target()).Get(api.SettingWindows) + "\n" + p.Machine.Windows
}

func isRecorded(st *state.Machine, agent string) bool {
	if FirstChange(st, agent) == "" {
		return false
	}
	ordinal, _ := st.Ordinal(agent)
	return slices.ContainsFunc(st.UnresolvedEvents(), func(e *state.Event) bool {
		if e.Kind != api.EventRolloutWaiting || e.Part != MissedWindows {
			return false
		}
		agents, err := state.DecodeAgents(e.Agents)
		return err == nil && agents.Contains(ordinal)
	})
}

// AlwaysOffInWindow returns the agents of this node that have missed three windows, although they were online in between.
func (g *Registry) AlwaysOffInWindow() (agents []string) {
	for id, m := range g.misses.all() {
		if m.Count >= tooManyMisses {
			agents = append(agents, id)
		}
	}
	return agents
}

// sweep forgets the agents whose last polls are forgotten.
func (m *misses) sweep(last *lastPolls) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id := range m.byID {
		if last.one(id) == nil {
			delete(m.byID, id)
		}
	}
}
