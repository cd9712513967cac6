package state

import (
	"cmp"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// Clearance says whether a command may begin to change its machine, and if not, why.
type Clearance struct {
	// Over means that the command has finished, or is not known.
	Over bool
	// NoTurn is the reason to wait if only the concurrency limit or a broken neighbour holds the agent back. Stopped is
	// any other reason.
	Stopped, NoTurn api.Wait
	// Ends means that the agent must drop the command when it asks to begin.
	Ends bool
	// Ready means that the agent has already announced that it is ready and waiting.
	Ready bool
}

// AnswerAnnouncement decides how a node answers an agent that announces a change to its machine. change is nil if the
// agent has announced nothing. The results are the announcement to write to the replicated log, if any, and the reason
// why the command must wait. The first time that an agent is refused, the returned announcement says that the agent is
// waiting.
func (s Clearance) AnswerAnnouncement(change *api.Change) (replicate *api.Change, reason api.Wait) {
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

// ClearanceOf returns whether a command may begin to change its machine. site is the site of the command's agent.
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
	// The lookup is skipped for a pending first try. Such a command has no row yet, and looking for a missing row is
	// slow.
	if try > 1 || !a.pending.Contains(ordinal) {
		c, err := m.index.loadCommand(m.db, rolloutID, agentID, try)
		m.fail(err)
		if c == nil || c.state().Terminal() {
			return Clearance{Over: err == nil}
		}
		row = cmp.Or(c.row, row)
	}
	machine := m.candidateLocked(a, ordinal)
	machine.site = &site
	s := Clearance{Ready: row.Evidence.Ready, Ends: machine.mustDropCommand(row)}
	if why := m.index.verdict(machine); why.Code == waits.Turn || why.Code == waits.Broken {
		s.NoTurn = why
	} else {
		s.Stopped = why
	}
	return s
}

// Verdict returns the reason why an agent must not begin a command, or the zero Wait if the agent may begin. If site is
// nil, concurrency limits are not checked. Verdict reads the store only for an agent that was offline.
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

// StopReasonOf returns why an unfinished rollout is paused or halted, or the zero Wait if it is neither.
func (m *Machine) StopReasonOf(rolloutID string) api.Wait {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if a := m.index.byID[rolloutID]; a != nil {
		return waitForStop(a.stopMessage())
	}
	return api.Wait{}
}
