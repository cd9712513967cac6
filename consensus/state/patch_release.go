package state

import (
	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// A patch set applies only to the OS releases that its repository indexes name. A machine whose last scan shows
// another release is left out, as if the selector did not match it. A machine without a scan gets the set, and its
// agent decides.

// appliesToSystem reports whether the patch set has a repository index for a machine's OS release. system is nil if the
// machine has no scan. Every set applies to such a machine.
func (s *patchSet) appliesToSystem(system *systemFacts) bool {
	for url := range s.row.Releases {
		if !s.isIndexForOtherRelease(system, url) {
			return true
		}
	}
	return len(s.row.Releases) == 0
}

// isIndexForOtherRelease reports whether the patch set's index of the repository at url does not cover the machine's OS
// release. It returns false if the machine's OS is not known.
func (s *patchSet) isIndexForOtherRelease(system *systemFacts, url string) bool {
	if system == nil || system.OS.ID == "" {
		return false
	}
	index := api.FrozenIndex{Releases: s.row.Releases[url]}
	return !index.AppliesTo(system.OS.Release())
}

// isForOtherRelease reports whether the patch set does not apply to an agent, because the agent runs another OS
// release. s may be nil.
func (s *patchSet) isForOtherRelease(ordinal uint32) bool {
	return s != nil && s.foreign.Contains(ordinal)
}

// waitIfOtherRelease returns a reason to wait if the patch set is not for the machine's OS release. Such commands are
// normally cancelled. This check holds back the commands that could not be cancelled.
func (x *index) waitIfOtherRelease(c candidate) api.Wait {
	if c.rollout != nil && x.patchSetOf(&c.rollout.row).isForOtherRelease(c.ordinal) {
		return waits.For(waits.Release)
	}
	return api.Wait{}
}

func (x *index) agentsOfOtherReleases(s *patchSet) *roaring.Bitmap {
	foreign := roaring.New()
	for system, agents := range x.bySystem {
		if !s.appliesToSystem(system) {
			foreign.Or(agents)
		}
	}
	return foreign
}

// systemOf returns the operating system facts of a stored inventory. Machines that share a stored row of facts get
// the same pointer.
func (x *index) systemOf(row *inventoryRow) *systemFacts {
	if shared := x.shared.values[row.System]; shared != nil {
		return shared.system
	}
	return factsOf(&row.Inventory)
}

// setSystem records the operating system facts from an agent's last scan, and updates which patch sets apply to the
// agent. system is nil if the agent has no scan.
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
	addToNamedSet(x.bySystem, system, ordinal)
	for _, s := range x.sets {
		setMembership(s.foreign, ordinal, !s.appliesToSystem(system))
	}
}

// dropOtherReleases removes from members the agents that run an OS release to which the new rollout's patch set does
// not apply. It returns an error if no agent is left.
func (e CreateRollout) dropOtherReleases(t *tx, members *roaring.Bitmap) *api.Error {
	s := t.machine.index.patchSetOf(&rolloutRow{Kind: e.Kind, Artifact: e.Artifact, Version: e.Version})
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

// cancelSetsForOtherReleases cancels an agent's commands for the patch sets that do not apply to the OS release in
// its last scan.
func (t *tx) cancelSetsForOtherReleases(agentID string) {
	x := t.machine.index
	ordinal, known := x.ordinals[agentID]
	for _, r := range x.active {
		if known && x.patchSetOf(&r.row).isForOtherRelease(ordinal) {
			t.cancelUnstartedCommands(r, roaring.BitmapOf(ordinal))
		}
	}
}

// cancelUnstartedCommands cancels the commands of the given agents, unless an agent is already changing its machine.
// The cancellation does not count as a failure, so the agent can still get the version later.
func (t *tx) cancelUnstartedCommands(r *activeRollout, agents *roaring.Bitmap) {
	for _, ordinal := range agents.ToArray() {
		if !r.hasUnfinishedCommand(ordinal) {
			continue
		}
		row := t.commandAt(r, ordinal).row
		changing := row != nil && row.Evidence.Began && r.open.Contains(ordinal)
		if !changing {
			t.cancelAsUnselected(r, ordinal)
		}
	}
}

// AgentsOfOtherReleases returns the agents to which a patch set does not apply, because they run another OS release.
func (m *Machine) AgentsOfOtherReleases(set string) *roaring.Bitmap {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if s := m.index.sets[set]; s != nil {
		return s.foreign.Clone()
	}
	return roaring.New()
}

// isReleaseUpgrade reports whether a patch set upgrades the OS to a new release. Such a set applies to both the old and
// the new release. A machine that already has the new release skips the set. s may be nil.
func (s *patchSet) isReleaseUpgrade() bool { return s != nil && s.row.UpgradeFrom != "" }

// isOnlyForMembers reports whether an assignment is only for the machines that its rollout was created with. That holds
// for a release upgrade, because a later machine would get it without a canary, and could not undo it.
func (a *assignment) isOnlyForMembers() bool { return a.row.Level > 0 && a.set.isReleaseUpgrade() }

// takesLaterMachines reports whether machines that match the selector only now get the assigned version.
func (a *assignment) takesLaterMachines() bool { return a.isInForce() && !a.isOnlyForMembers() }

// IsUpgrade reports whether a patch set is known to be a release upgrade. It only reads memory.
func (m *Machine) IsUpgrade(set string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.sets[set].isReleaseUpgrade()
}
