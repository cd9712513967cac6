package state

import (
	"cmp"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// Clearance says whether a command may begin its change.
type Clearance struct {
	// Over means that the command has finished, or is not known.
	Over bool
	// The verdict is in NoTurn if the agent lacks only its turn, and otherwise in Stopped.
	Stopped, NoTurn api.Wait
	// Ends means that the agent loses the command when it asks to begin.
	Ends bool
	// Ready is what the agent has announced so far.
	Ready bool
}

// Answer returns the announcement to replicate, if any, for a command that waits or has announced change. It
// also returns why the command must not begin. A command that asks in vain is recorded as ready, once.
func (s Clearance) Answer(change *api.Change) (replicate *api.Change, reason api.Wait) {
	if change != nil && !change.Asks {
		return change, reason
	}
	if s.Over {
		return nil, reason
	}
	reason = s.Stopped
	if change == nil || change.Phase == api.PhaseQueued || change.Phase == api.PhaseWaiting || s.Ends {
		return change, reason
	}
	reason = cmp.Or(reason, s.NoTurn)
	switch {
	case reason.Code == "":
		return change, reason
	case s.Ready:
		return nil, reason
	}
	return &api.Change{Phase: api.PhaseWaiting, Asks: true}, reason
}

// ClearanceOf returns the standing of a command of an agent in a site.
func (m *Machine) ClearanceOf(commandID string, site Site) Clearance {
	rolloutID, agentID, try, _ := api.SplitTryID(commandID)
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return Clearance{}
	}
	a := m.index.byID[rolloutID]
	ordinal, known := m.index.ordinals[agentID]
	if a == nil || !known {
		return Clearance{Over: true}
	}
	row := &executionRow{}
	if try > 1 || !a.pending.Contains(ordinal) { // a pending command has no row, and to find that out takes longest
		c, err := m.index.command(m.db, rolloutID, agentID, try)
		m.fail(err)
		if c == nil || c.state().Terminal() {
			return Clearance{Over: err == nil}
		}
		row = cmp.Or(c.row, row)
	}
	machine := m.candidateLocked(a, ordinal)
	machine.site = &site
	s := Clearance{Ready: row.Evidence.Ready, Ends: machine.losesCommand(row)}
	if why := m.index.verdict(machine); why.Code == waits.Turn || why.Code == waits.Broken {
		s.NoTurn = why
	} else {
		s.Stopped = why
	}
	return s
}

// Verdict returns why an agent must not begin a command, or no wait. Without a site, turns do not count. It reads the
// store only for an agent that was offline.
func (m *Machine) Verdict(commandID string, site *Site) api.Wait {
	rolloutID, agentID, _ := api.SplitCommandID(commandID)
	m.mu.RLock()
	defer m.mu.RUnlock()
	a := m.index.byID[rolloutID]
	ordinal, known := m.index.ordinals[agentID]
	if a == nil || !known {
		return api.Wait{}
	}
	machine := m.candidateLocked(a, ordinal)
	machine.site = site
	return m.index.verdict(machine)
}

// StopOf says that an unfinished rollout is paused or halted, if it is.
func (m *Machine) StopOf(rolloutID string) api.Wait {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if a := m.index.byID[rolloutID]; a != nil {
		return stoppedFor(a.stopped())
	}
	return api.Wait{}
}
