package state

import (
	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// maxLate limits each list of an api.PatchDay.
const maxLate = 1000

// PatchDays returns the last proved patch day of each policy, the newest first.
func (m *Machine) PatchDays() []api.PatchDay {
	m.mu.RLock()
	defer m.mu.RUnlock()
	days := []api.PatchDay{}
	for _, a := range m.index.assignments {
		if a != m.index.patchDay(a.policy()) {
			continue
		}
		day := api.PatchDay{Policy: a.policy(), Set: a.row.Version, Rollout: a.row.Rollout}
		for it := m.index.unseenLate(a).Iterator(); it.HasNext() && len(day.Late) < maxLate; {
			id := m.index.agents[it.Next()].id
			var scan inventoryRow
			if m.readLocked(idKey(keyInventory, id), &scan) && !scan.Unknown() && !scan.At.Before(a.set.row.Frozen) {
				day.Late = append(day.Late, id)
			} else if len(day.Unscanned) < maxLate {
				day.Unscanned = append(day.Unscanned, id)
			}
		}
		days = append(days, day)
	}
	return days
}

// unseenLate returns the late machines of a patch day's policy that no run has seen, and that have no catch-up to it.
func (x *index) unseenLate(day *assignment) *roaring.Bitmap {
	late := roaring.New()
	served := roaring.New()
	for _, a := range x.assignments {
		if a.policy() == day.policy() {
			late.Or(a.unseen)
		}
		if x.baseOf(a.set) == day {
			served.Or(a.reached)
		}
	}
	late.And(x.covered(day))
	late.AndNot(served)
	return late
}

// HasMissed reports whether a NoteLate would have an effect. It only reads memory.
func (m *Machine) HasMissed(agentID, rolloutID string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, known := m.index.ordinals[agentID]
	return known && m.index.missedDay(rolloutID, ordinal) != nil
}

// ComingSet is a patch set that a rollout will bring to a machine.
type ComingSet struct {
	Rollout string
	Set     string
	// Has is false for a version that is excluded on the machine.
	Has func(api.PackageVersion) bool
}

// ComingSets returns the described sets that will reach an agent without a person's help, now or in a later wave.
// The newest comes first. It only reads memory.
func (m *Machine) ComingSets(agentID string) (sets []ComingSet) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, known := m.index.ordinals[agentID]
	for _, a := range m.index.assignments {
		bringsUpdates := a.set != nil && !a.set.upgrades()
		if known && bringsUpdates && m.index.isComing(a, ordinal) {
			set := a.set
			kept := m.index.exclusions.on(&m.index.rows[ordinal].Agent)
			has := func(v api.PackageVersion) bool { return set.has(v) && !kept.Has(v.Name, v.Version) }
			sets = append(sets, ComingSet{Rollout: a.row.Rollout, Set: a.row.Version, Has: has})
		}
	}
	return sets
}
