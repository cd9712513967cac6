package state

import (
	"slices"

	"redflag/api"
)

// WithdrawAgent cancels the unfinished commands of a revoked agent. Unless the agent has begun to change its machine,
// its wave no longer counts it, and so neither waits for it nor fails because of it. An agent that enrols again under
// the same name does not get these commands.
type WithdrawAgent struct {
	AgentID string `cbor:"1,keyasint"`
}

func (WithdrawAgent) entryType() EntryType { return TypeWithdrawAgent }

func (e WithdrawAgent) apply(t *tx) []*api.Error { return singleResult(e.withdraw(t)) }

func (e WithdrawAgent) withdraw(t *tx) *api.Error {
	var agent agentRow
	if !t.get(idKey(keyAgent, e.AgentID), &agent) {
		return api.Errorf(api.CodeNotFound, "agent %.128q is not known", e.AgentID)
	}
	if agent.Agent.RevokedAt.IsZero() {
		return api.Errorf(api.CodeConflict, "agent %s is not revoked", e.AgentID).WithHint("redflag agents revoke %s", e.AgentID)
	}
	t.withdrawAgent(agent.Ordinal)
	return nil
}

func (t *tx) withdrawAgent(ordinal uint32) {
	for _, a := range slices.Clone(t.machine.index.active) {
		if a.hasUnfinishedCommand(ordinal) {
			t.withdrawCommand(a, ordinal)
		}
	}
	t.clearBroken(ordinal)
}

// hasUnfinishedCommand reports whether an agent has an unfinished command of the rollout.
func (a *activeRollout) hasUnfinishedCommand(ordinal uint32) bool {
	return a.waiting.Contains(ordinal) || a.pending.Contains(ordinal) || a.retries.Contains(ordinal) || a.open.Contains(ordinal)
}

// withdrawCommand cancels an agent's unfinished command of a rollout.
func (t *tx) withdrawCommand(a *activeRollout, ordinal uint32) {
	c := t.commandAt(a, ordinal)
	row := executionRow{}
	if c.row != nil {
		row = *c.row
	}
	// An agent that has begun keeps its place in the wave, so that revoking it cannot make the wave pass.
	begun := a.wave < len(a.waves) && a.begun.Contains(ordinal)
	if t.cancelAndLeaveWave(c, row, begun) {
		t.replaceOffline(a, t.progressOf(a.row.ID))
	}
}

// cancelUnneeded cancels a command that its machine no longer needs. The cancellation counts as neither a success nor a
// failure, and does not undo an earlier failed try.
func (t *tx) cancelUnneeded(c *command, row executionRow) {
	tried := row.earlierTryMayHaveChanged()
	if !tried {
		row.Groups = nil
	}
	if c.rollout.closedAt().IsZero() {
		t.cancelAndLeaveWave(c, row, tried)
		return
	}
	row.State = api.StateCancelled
	row.EndedAt = t.now
	t.putExecution(c, row)
}

// cancelAndLeaveWave cancels a command without counting it as a failure of its wave. It reports whether another agent can take
// the place in the wave. The place does not become free if the command's agent has begun to change its machine.
func (t *tx) cancelAndLeaveWave(c *command, row executionRow, begun bool) (vacant bool) {
	a := c.active
	ordinal := c.ordinal
	p := t.progressOf(a.row.ID)
	if t.err != nil {
		return false
	}
	// If a.current is nil, the members of the current wave are not recorded. The agent is then assumed to be in the
	// current wave if that wave has room for all unfinished commands of the opened waves.
	wave := p.waveCounts()
	released := int(a.unfinishedSet().GetCardinality()) - a.countOffline()
	if a.offline.Contains(ordinal) {
		t.markOnlineAgain(a, p, ordinal)
		released++
	}
	inWave := !a.waiting.Contains(ordinal) && released <= p.Size-wave.Succeeded-wave.Failed
	if a.current != nil {
		inWave = a.current.Contains(ordinal)
	}
	vacant = !begun && !a.waiting.Contains(ordinal)
	if inWave && !begun && !a.lost.Contains(ordinal) {
		p.Size--
	}
	row.State = api.StateCancelled
	row.EndedAt = t.now
	t.putExecution(c, row)
	if vacant {
		p.Revoked++
	}
	return vacant
}

// refillWave gives the vacant places of the open wave to other agents. It reports whether the wave still has nobody
// to try the version.
func (t *tx) refillWave(a *activeRollout, p *progressRow) (empty bool) {
	t.replaceOffline(a, p)
	return p.Size+p.Offline == 0 && a.wave < len(a.waves)
}
