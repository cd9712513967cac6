package state

import (
	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// maxLate limits the length of each list of machines in an api.PatchDay.
const maxLate = 1000

// PatchDays returns each policy's latest regular patch set that has succeeded on a machine, the newest set first. Each
// entry lists the machines that have missed the set.
func (m *Machine) PatchDays() []api.PatchDay {
	m.mu.RLock()
	defer m.mu.RUnlock()
	days := []api.PatchDay{}
	for _, a := range m.index.assignments {
		if a != m.index.lastPatchDay(a.policyName()) {
			continue
		}
		day := api.PatchDay{Policy: a.policyName(), Set: a.row.Version, Rollout: a.row.Rollout}
		for it := m.index.unseenLateAgents(a).Iterator(); it.HasNext() && len(day.Late) < maxLate; {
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

// unseenLateAgents returns the machines that have missed a policy's regular patch set (day), and that the policy has
// not dealt with yet. No run of the policy has seen their scans since, and they have no combined catch-up set.
func (x *index) unseenLateAgents(day *assignment) *roaring.Bitmap {
	late := roaring.New()
	served := roaring.New()
	for _, a := range x.assignments {
		if a.policyName() == day.policyName() {
			late.Or(a.unseen)
		}
		if x.patchDayOfCatchUp(a.set) == day {
			served.Or(a.reached)
		}
	}
	late.And(x.coveredAgents(day))
	late.AndNot(served)
	return late
}

// HasMissedPatchDay reports whether an agent has missed the given rollout of a policy's latest regular patch set (a
// patch day). It returns false if the miss is already recorded. It only reads memory.
func (m *Machine) HasMissedPatchDay(agentID, rolloutID string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, known := m.index.ordinals[agentID]
	return known && m.index.missedPatchDay(rolloutID, ordinal) != nil
}

// ComingSet is a patch set that a rollout will bring to a machine.
type ComingSet struct {
	Rollout string
	Set     string
	// Has reports whether the set brings a package version. It is false for a version that is excluded on the machine.
	Has func(api.PackageVersion) bool
}

// ComingSets returns the patch sets that an agent will get without further action by an operator, now or in a later
// wave, the newest first. It leaves out release upgrades, and sets whose contents are not known yet. It only reads
// memory.
func (m *Machine) ComingSets(agentID string) (sets []ComingSet) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, known := m.index.ordinals[agentID]
	for _, a := range m.index.assignments {
		bringsUpdates := a.set != nil && !a.set.isReleaseUpgrade()
		if known && bringsUpdates && m.index.willReachAgent(a, ordinal) {
			set := a.set
			kept := m.index.exclusions.packagesExcludedOn(&m.index.rows[ordinal].Agent)
			has := func(v api.PackageVersion) bool { return set.has(v) && !kept.Has(v.Name, v.Version) }
			sets = append(sets, ComingSet{Rollout: a.row.Rollout, Set: a.row.Version, Has: has})
		}
	}
	return sets
}
