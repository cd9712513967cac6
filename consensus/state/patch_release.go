package state

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// A patch set applies only to the releases that its indexes name. A machine whose last scan shows another release is
// left out as if the selector did not match it. A machine without a scan gets the set, and its agent decides.

// appliesTo reports whether a machine may use an index of the set. system is nil for a machine without a scan.
func (s *patchSet) appliesTo(system *systemFacts) bool {
	for url := range s.row.Releases {
		if !s.forbids(system, url) {
			return true
		}
	}
	return len(s.row.Releases) == 0
}

// forbids reports whether the set has the index of a package source only for other releases than a machine's.
func (s *patchSet) forbids(system *systemFacts, url string) bool {
	if system == nil || system.OS.ID == "" {
		return false
	}
	index := api.FrozenIndex{Releases: s.row.Releases[url]}
	return !index.AppliesTo(system.OS.Release())
}

// leavesOut reports whether an agent has another release. s may be nil.
func (s *patchSet) leavesOut(ordinal uint32) bool { return s != nil && s.foreign.Contains(ordinal) }

// waitIfOtherRelease is for the commands that dismiss could not cancel. Such a machine gets no follow-up anyway.
func (x *index) waitIfOtherRelease(c candidate) api.Wait {
	if c.rollout != nil && x.setOf(&c.rollout.row).leavesOut(c.ordinal) {
		return waits.For(waits.Release)
	}
	return api.Wait{}
}

func (x *index) foreignTo(s *patchSet) *roaring.Bitmap {
	foreign := roaring.New()
	for system, agents := range x.bySystem {
		if !s.appliesTo(system) {
			foreign.Or(agents)
		}
	}
	return foreign
}

// systemOf returns the facts of a stored inventory. Machines that share them get the same pointer.
func (x *index) systemOf(row *inventoryRow) *systemFacts {
	if shared := x.shared.values[row.System]; shared != nil {
		return shared.system
	}
	return factsOf(&row.Inventory)
}

// setSystem notes the facts of an agent's last scan, or with nil that it has none.
func (x *index) setSystem(ordinal uint32, system *systemFacts) {
	before := x.systems[ordinal]
	if before == system {
		return
	}
	if agents := x.bySystem[before]; agents != nil {
		agents.Remove(ordinal)
		if agents.IsEmpty() {
			delete(x.bySystem, before)
		}
	}
	x.systems[ordinal] = system
	add(x.bySystem, system, ordinal)
	for _, s := range x.sets {
		include(s.foreign, ordinal, !s.appliesTo(system))
	}
}

// dropForeign removes the agents of other releases from the members of a new rollout. It refuses to remove all.
func (e CreateRollout) dropForeign(t *tx, members *roaring.Bitmap) *api.Error {
	s := t.machine.index.setOf(&rolloutRow{Kind: e.Kind, Artifact: e.Artifact, Version: e.Version})
	if s == nil || members.IsEmpty() {
		return nil
	}
	members.AndNot(s.foreign)
	if members.IsEmpty() {
		return api.Errorf(api.CodeInvalid, "patch set %s is for other releases than the machines of %q have", e.Version, e.Selector.String()).
			WithHint("approve a set for these machines: redflag patches approve")
	}
	return nil
}

// leaveOtherReleases takes away an agent's commands for the sets that do not apply to its last scan.
func (t *tx) leaveOtherReleases(agentID string) {
	x := t.machine.index
	ordinal, known := x.ordinals[agentID]
	for _, r := range x.active {
		if known && x.setOf(&r.row).leavesOut(ordinal) {
			t.dismiss(r, roaring.BitmapOf(ordinal))
		}
	}
}

// dismiss cancels the commands of some agents, unless they are changing their machines. That is no failure, and
// a follow-up can bring the version later.
func (t *tx) dismiss(r *activeRollout, agents *roaring.Bitmap) {
	for _, ordinal := range agents.ToArray() {
		if !r.unfinished(ordinal) {
			continue
		}
		row := t.commandAt(r, ordinal).row
		changing := row != nil && row.Evidence.Began && r.open.Contains(ordinal)
		if !changing {
			t.leaveSelector(r, ordinal)
		}
	}
}

// HasForeignSource reports whether a machine has a package source whose index in a set is for other releases.
// It only reads memory.
func (m *Machine) HasForeignSource(agentID, set string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, known := m.index.ordinals[agentID]
	s := m.index.sets[set]
	system := m.index.systems[ordinal]
	if !known || s == nil || system == nil {
		return false
	}
	return slices.ContainsFunc(system.Indexes, func(i api.PackageIndex) bool { return s.forbids(system, i.URL) })
}

// OfOtherReleases returns the agents to which a patch set does not apply.
func (m *Machine) OfOtherReleases(set string) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if s := m.index.sets[set]; s != nil {
		return s.foreign.Clone()
	}
	return roaring.New()
}

// upgrades reports whether a set is a release upgrade. Its indexes name both releases, and a machine that has the new
// one already skips it. s may be nil.
func (s *patchSet) upgrades() bool { return s != nil && s.row.UpgradeFrom != "" }

// IsUpgrade reports whether a patch set is known to be a release upgrade. It only reads memory.
func (m *Machine) IsUpgrade(set string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.sets[set].upgrades()
}
