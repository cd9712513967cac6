package state

import (
	"slices"

	"redflag/api"
)

// WithdrawAgent ends the unfinished commands of a revoked agent: nobody will carry
// them out. Unless the agent has begun to change, the open wave of a rollout no longer
// counts it, and so neither waits for it nor fails because of it. An agent that enrols again under
// the same name does not get these commands.
type WithdrawAgent struct {
	AgentID string `cbor:"1,keyasint"`
}

func (WithdrawAgent) entryType() EntryType { return TypeWithdrawAgent }

func (e WithdrawAgent) apply(t *tx) []*api.Error { return single(e.withdraw(t)) }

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
		if a.unfinished(ordinal) {
			t.withdraw(a, ordinal)
		}
	}
	t.clearDown(ordinal)
}

// unfinished reports whether an agent has an unfinished command of the rollout.
func (a *activeRollout) unfinished(ordinal uint32) bool {
	return a.waiting.Contains(ordinal) || a.pending.Contains(ordinal) || a.retries.Contains(ordinal) || a.open.Contains(ordinal)
}

// withdraw cancels an agent's unfinished command of a rollout.
func (t *tx) withdraw(a *activeRollout, ordinal uint32) {
	c, row := t.commandAt(a, ordinal), executionRow{}
	if c.row != nil {
		row = *c.row
	}
	// Revoking a machine does not prove the version: one that has begun keeps its place.
	begun := t.uses(LevelEvidence) && a.wave < len(a.waves) && a.begun.Contains(ordinal)
	if !t.leaveWave(c, row, begun) {
		return
	}
	if p := t.progressOf(a.row.ID); t.refill(a, p) && a.state == api.RolloutRunning && !a.row.Stops { // else see unproven
		t.halt(a, p, haltRow{Cause: haltUnsuccessful, Wave: p.Wave, Percent: a.row.Plan.SuccessNeeded()})
	}
}

// vacate cancels a command that its machine no longer needs. That is no failure, but neither does it prove the
// version, or undo an earlier try that has failed. It reports whether that leaves a place in a wave.
func (t *tx) vacate(c *command, row executionRow) (vacant bool) {
	tried := row.triedBefore()
	if !tried {
		row.Groups = nil
	}
	if c.rollout.closedAt().IsZero() {
		return t.leaveWave(c, row, tried)
	}
	row.State, row.EndedAt = api.StateCancelled, t.now
	t.putExecution(c, row)
	return false
}

// leaveWave cancels a command without counting it against its wave. It reports whether that leaves a place
// for another agent, which it does not if this one has begun.
func (t *tx) leaveWave(c *command, row executionRow, begun bool) (vacant bool) {
	a, ordinal := c.active, c.ordinal
	p := t.progressOf(a.row.ID)
	if t.err != nil {
		return false
	}
	// Without a.current nothing says in which wave an agent was released. Then the agent is in the open
	// wave if all released and unfinished commands are.
	wave, released := p.wave(), int(a.unfinishedSet().GetCardinality())-a.setAside()
	if a.offline.Contains(ordinal) {
		t.countAgain(a, p, ordinal)
		released++
	}
	inWave := !a.waiting.Contains(ordinal) && released <= p.Size-wave.Succeeded-wave.Failed
	if a.current != nil {
		inWave = a.current.Contains(ordinal)
	}
	vacant = t.uses(LevelEvidence) && !begun && !a.waiting.Contains(ordinal)
	if inWave && !begun && !a.lost.Contains(ordinal) {
		p.Size--
	}
	row.State, row.EndedAt = api.StateCancelled, t.now
	t.putExecution(c, row)
	if vacant {
		p.Revoked++
	}
	return vacant
}

// refill gives the vacant places of the open wave to other agents. It reports whether the wave still has nobody
// to try the version.
func (t *tx) refill(a *activeRollout, p *progressRow) (empty bool) {
	t.replaceOffline(a, p)
	return p.Size+p.Offline == 0 && a.wave < len(a.waves)
}
