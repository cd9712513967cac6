package state

import (
	"cmp"

	"redflag/api"
)

// Standing says whether a command may begin its change.
type Standing struct {
	// Over means that the command has finished, or is not known.
	Over bool
	// Stopped is set if the rollout is paused or halted, or no longer selects the agent, and says so.
	Stopped string
	Halted  bool
	// NoTurn is set if the agent cannot take its turn, and says why. Soon means that it only waits for
	// machines that are changing.
	NoTurn string
	Soon   bool
	// Ready is what the agent has announced so far.
	Ready bool
}

// Answer returns the announcement to replicate, if any, for a command that waits or has announced change. It
// also returns why the command must not begin. A command that asks in vain is recorded as ready, once.
func (s Standing) Answer(change *api.Change) (replicate *api.Change, reason string) {
	if change != nil && !change.Asks {
		return change, ""
	}
	if s.Over {
		return nil, ""
	}
	reason = s.Stopped
	if change == nil || change.Phase == api.PhaseQueued || change.Phase == api.PhaseWaiting || s.Halted {
		return change, reason
	}
	switch reason = cmp.Or(reason, s.NoTurn); {
	case reason == "":
		return change, ""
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
	c, err := m.index.command(m.db, rolloutID, agentID, try)
	m.fail(err)
	if c == nil || c.active == nil || c.state().Terminal() {
		return Standing{Over: err == nil}
	}
	s := Standing{Stopped: m.index.mayChange(nil, c.active, c.ordinal), Halted: c.active.state == api.RolloutHalted}
	reason, stuck := m.index.turnWait(c.active, c.ordinal, site)
	s.NoTurn, s.Soon = reason, reason != "" && !stuck
	if c.row != nil {
		s.Ready = c.row.Evidence.Ready
	}
	return s
}

// Blocked names the broken machine that keeps a command of an agent in a site from its turn, or returns "". It only
// reads memory.
func (m *Machine) Blocked(commandID string, site Site) string {
	rolloutID, agentID, _ := api.SplitCommandID(commandID)
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, known := m.index.ordinals[agentID]
	if a := m.index.byID[rolloutID]; a != nil && known && m.index.mayChange(nil, a, ordinal) == "" {
		if reason, stuck := m.index.turnWait(a, ordinal, site); stuck {
			return reason
		}
	}
	return ""
}

// Stopped says that the rollout of a command is paused or halted, or returns "". It only reads memory.
func (m *Machine) Stopped(commandID string) string {
	rolloutID, _, _ := api.SplitCommandID(commandID)
	m.mu.RLock()
	defer m.mu.RUnlock()
	if a := m.index.byID[rolloutID]; a != nil {
		return a.stopped()
	}
	return ""
}
