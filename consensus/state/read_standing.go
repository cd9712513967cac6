package state

import (
	"cmp"

	"redflag/api"
	"redflag/internal/waits"
)

// Standing says whether a command may begin its change.
type Standing struct {
	// Over means that the command has finished, or is not known.
	Over bool
	// Stopped is set if the rollout is paused or halted, or no longer selects the agent, and says so.
	Stopped api.Wait
	Halted  bool
	// NoTurn is set if the agent cannot take its turn, and says why.
	NoTurn api.Wait
	// Ready is what the agent has announced so far.
	Ready bool
}

// Answer returns the announcement to replicate, if any, for a command that waits or has announced change. It
// also returns why the command must not begin. A command that asks in vain is recorded as ready, once.
func (s Standing) Answer(change *api.Change) (replicate *api.Change, reason api.Wait) {
	if change != nil && !change.Asks {
		return change, reason
	}
	if s.Over {
		return nil, reason
	}
	reason = s.Stopped
	if change == nil || change.Phase == api.PhaseQueued || change.Phase == api.PhaseWaiting || s.Halted {
		return change, reason
	}
	switch reason = cmp.Or(reason, s.NoTurn); {
	case reason.Code == "":
		return change, reason
	case s.Ready:
		return nil, reason
	}
	return &api.Change{Phase: api.PhaseWaiting, Asks: true}, reason
}

// StandingOf returns the standing of a command of an agent in a site.
func (m *Machine) StandingOf(commandID string, site Site) Standing {
	rolloutID, agentID, try, _ := api.SplitTryID(commandID)
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return Standing{}
	}
	var s Standing
	a := m.index.byID[rolloutID]
	ordinal, known := m.index.ordinals[agentID]
	if a == nil || !known || try > 1 || !a.pending.Contains(ordinal) || a.row.stateOf(nil).Terminal() { // a pending one has no row, and to find that out takes longest
		c, err := m.index.command(m.db, rolloutID, agentID, try)
		m.fail(err)
		if c == nil || c.active == nil || c.state().Terminal() {
			return Standing{Over: err == nil}
		}
		s.Ready = c.row != nil && c.row.Evidence.Ready
	}
	s.Stopped, s.Halted, s.NoTurn = m.index.mayChange(nil, a, ordinal), a.state == api.RolloutHalted, m.index.waitForTurn(a, ordinal, site)
	return s
}

// Blocked names the broken machine that keeps a command of an agent in a site from its turn, if there is one. It only
// reads memory.
func (m *Machine) Blocked(commandID string, site Site) api.Wait {
	rolloutID, agentID, _ := api.SplitCommandID(commandID)
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, known := m.index.ordinals[agentID]
	if a := m.index.byID[rolloutID]; a != nil && known && m.index.mayChange(nil, a, ordinal).Code == "" {
		if w := m.index.waitForTurn(a, ordinal, site); w.Code == waits.Broken {
			return w
		}
	}
	return api.Wait{}
}

// waitForTurn is turnWait with a code.
func (x *index) waitForTurn(a *activeRollout, ordinal uint32, site Site) api.Wait {
	switch reason, stuck := x.turnWait(a, ordinal, site); {
	case stuck:
		return waits.Because(waits.Broken, reason)
	case reason != "":
		return waits.Because(waits.Turn, reason)
	}
	return api.Wait{}
}

// Stopped says that the rollout of a command is paused or halted, if it is. It only reads memory.
func (m *Machine) Stopped(commandID string) api.Wait {
	rolloutID, _, _ := api.SplitCommandID(commandID)
	m.mu.RLock()
	defer m.mu.RUnlock()
	if a := m.index.byID[rolloutID]; a != nil && a.stopped() != "" {
		return waits.Because(waits.Stopped, a.stopped())
	}
	return api.Wait{}
}
