package state

import (
	"fmt"
	"slices"

	"redflag/api"
)

// A machine loses a patch set when its packages return to older versions without a rollback, for example because its
// root file system is an overlay in memory or was restored from a snapshot. Its agent still reports the set as
// installed. So a loss is detected by a scan that offers one of the set's versions again. An update that was kept
// back does not count, because the previous scan lists it too.

// previouslyOutdatedPackages returns the names of the packages that have an update in an agent's stored scan. next is
// the agent's new scan. The result is nil if there is nothing to compare: no earlier scan has succeeded, or both scans
// have the same installed packages.
func (t *tx) previouslyOutdatedPackages(agentID string, next *api.Inventory) map[string]bool {
	var row inventoryRow
	if !t.get(idKey(keyInventory, agentID), &row) {
		return nil
	}
	if row.At.IsZero() || row.Fingerprint == next.Fingerprint {
		return nil
	}
	names := map[string]bool{}
	for _, p := range t.machine.index.shared.expandInventory(&row, nil) {
		names[p.Name] = true
	}
	return names
}

// noteLostSets marks an installed patch set as lost on an agent if the agent's new scan lists the set's updates as
// missing again. The map before holds the names of the packages that were already outdated in the previous scan.
func (t *tx) noteLostSets(agentID string, before map[string]bool) {
	x := t.machine.index
	var row inventoryRow
	ordinal, known := x.ordinals[agentID]
	if !known || !t.get(idKey(keyInventory, agentID), &row) {
		return
	}
	var again []api.PackageVersion
	for _, p := range x.shared.expandInventory(&row, nil) {
		if !before[p.Name] && !p.New() && p.Cause() == "" {
			again = append(again, versionOf(&p.PackageUpdate))
		}
	}
	var lost []*assignment
	for _, a := range x.assignments {
		lacks := a.set != nil && slices.ContainsFunc(again, a.set.has)
		if a.set.isReleaseUpgrade() {
			// The scan of a machine that is back on the old OS release does not list the new release's packages. So the
			// release is compared instead.
			lacks = row.OS.Codename == a.set.row.UpgradeFrom
		}
		// The set is not marked while an install or a rollback is unfinished, because that command will update the
		// state.
		if lacks && x.hasInstalledSet(a, ordinal) && x.conflictingRollout(ordinal, a) == nil {
			lost = append(lost, a)
		}
	}
	// This needs a second loop, because marking a set as lost changes what hasInstalledSet returns for other rollouts
	// of the same set.
	for _, a := range lost {
		a.lost.Add(ordinal)
		t.markSetMissing(a, ordinal)
	}
}

// hasLostSet reports whether an agent has lost the updates of a patch set, and has not installed the set again.
func (x *index) hasLostSet(a *assignment, ordinal uint32) bool {
	return a.lost.Contains(ordinal) && !x.hasInstalledSet(a, ordinal)
}

// waitIfLost returns a reason to wait if the machine has lost the updates of a patch set, so that an operator decides
// what to do. An automatic reinstall would undo an administrator's downgrade, or repeat after every boot of a machine
// with an overlay root.
func (x *index) waitIfLost(c candidate) api.Wait {
	followsUp := c.assignment != nil && !c.undoes
	if !followsUp || !x.hasLostSet(c.assignment, c.ordinal) {
		return api.Wait{}
	}
	return waitForStop(fmt.Sprintf("it is missing updates of this set again, as after a downgrade or with an overlay root; "+
		"to install them: redflag rollout create %s --to agent:%s", c.assignment.row.Version, x.agents[c.ordinal].id))
}
