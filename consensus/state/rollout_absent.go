package state

import (
	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// A machine that stays off until its command times out is absent. That says nothing about the version, so it is no
// failure of the rollout. A machine that may have begun its change is never absent: it is lost.

// excusesAbsence reports whether a rollout has done its job without its offline machines: all waves are open, and it
// has succeeded somewhere or leaves them to follow-ups.
func (t *tx) excusesAbsence(a *activeRollout) bool {
	served := !a.succeeded.IsEmpty() || a.row.Renews || a.row.FollowUpOf != ""
	return t.uses(levelAbsent) && a.wave == len(a.waves) && served
}

// noteAbsentAtExpiry records the offline agents of a rollout that expires. Those that have their command time out later.
func (t *tx) noteAbsentAtExpiry(a *activeRollout, p *progressRow) {
	if !t.excusesAbsence(a) {
		return
	}
	t.setAbsent(p, roaring.Or(p.absent(), roaring.And(a.offline, roaring.Or(a.pending, a.retries))))
	for _, ordinal := range roaring.And(a.offline, a.open).ToArray() {
		if c := t.commandAt(a, ordinal); c.row != nil {
			row := *c.row
			row.Evidence.Offline = true
			t.putEvidence(c, row)
		}
	}
}

// noteAbsent records an agent whose command changes to row, if that is a timeout while it is offline.
func (t *tx) noteAbsent(c *command, p *progressRow, row *executionRow) {
	offline := row.Evidence.Offline || c.active.offline.Contains(c.ordinal)
	if row.State == api.StateTimedOut && offline && t.excusesAbsence(c.active) {
		t.setAbsent(p, roaring.Or(p.absent(), roaring.BitmapOf(c.ordinal)))
	}
}

// forgetAbsence lets the late result of an agent count.
func (t *tx) forgetAbsence(c *command) {
	t.amendProgress(c.rollout.ID, func(p *progressRow) {
		t.setAbsent(p, roaring.AndNot(p.absent(), roaring.BitmapOf(c.ordinal)))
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

// absent decodes Absent. If that fails, the agents count as failed.
func (p *progressRow) absent() *roaring.Bitmap {
	agents, err := DecodeAgents(p.Absent)
	if err != nil {
		return roaring.New()
	}
	return agents
}

// AbsentOf returns the agents whose commands of a rollout have timed out only because they were offline.
func (m *Machine) AbsentOf(rolloutID string) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var p progressRow
	m.readLocked(idKey(keyProgress, rolloutID), &p)
	return p.absent()
}
