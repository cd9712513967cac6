package state

import (
	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// A machine is absent if it stays offline until its command times out. That says nothing about the version, so it
// does not count as a failure of the rollout. A machine that may have begun its change is never absent: it counts as
// lost.

// excusesAbsence reports whether a rollout ignores the timeouts of offline machines instead of counting them as
// failures. All waves must be open. In addition, either the rollout has succeeded on some machine, or the offline
// machines will get the version from a later rollout (a follow-up).
func (a *activeRollout) excusesAbsence() bool {
	served := !a.succeeded.IsEmpty() || a.row.Renews || a.row.FollowUpOf != ""
	return a.wave == len(a.waves) && served
}

// noteAbsentAtExpiry records the offline agents of an expiring rollout as absent, so that they do not count as failed.
// An agent that has already received its command is only marked offline, because that command times out later.
func (t *tx) noteAbsentAtExpiry(a *activeRollout, p *progressRow) {
	if !a.excusesAbsence() {
		return
	}
	t.setAbsent(p, roaring.Or(p.absentAgents(), roaring.And(a.offline, roaring.Or(a.pending, a.retries))))
	for _, ordinal := range roaring.And(a.offline, a.open).ToArray() {
		if c := t.commandAt(a, ordinal); c.row != nil {
			row := *c.row
			row.Evidence.Offline = true
			t.putEvidence(c, row)
		}
	}
}

// noteAbsent records an agent as absent instead of failed, if its command times out while the agent is offline. row is
// the command's new row.
func (t *tx) noteAbsent(c *command, p *progressRow, row *executionRow) {
	offline := row.Evidence.Offline || c.active.offline.Contains(c.ordinal)
	if row.State == api.StateTimedOut && offline && c.active.excusesAbsence() {
		t.setAbsent(p, roaring.Or(p.absentAgents(), roaring.BitmapOf(c.ordinal)))
	}
}

// forgetAbsence removes an agent from the list of agents that timed out only because they were offline. The agent has
// now reported a result after all, and that result should count.
func (t *tx) forgetAbsence(c *command) {
	t.amendProgress(c.rollout.ID, func(p *progressRow) {
		t.setAbsent(p, roaring.AndNot(p.absentAgents(), roaring.BitmapOf(c.ordinal)))
	})
}

func (t *tx) setAbsent(p *progressRow, agents *roaring.Bitmap) {
	p.Absent = nil
	if !agents.IsEmpty() {
		encoded, err := encodeBitmap(agents)
		t.fail(err)
		p.Absent = encoded
	}
}

// absentAgents returns the agents that timed out only because they were offline. If the stored bitmap cannot be
// decoded, the result is empty, and those agents count as failed.
func (p *progressRow) absentAgents() *roaring.Bitmap {
	agents, err := DecodeAgents(p.Absent)
	if err != nil {
		return roaring.New()
	}
	return agents
}

// AbsentAgentsOf returns the agents whose commands of a rollout have timed out only because they were offline.
func (m *Machine) AbsentAgentsOf(rolloutID string) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var p progressRow
	m.readLocked(idKey(keyProgress, rolloutID), &p)
	return p.absentAgents()
}
