package state

import (
	"slices"
	"time"

	"redflag/api"
)

// maxOldScanReason limits the reasons in a scan below levelLongReasons, in bytes.
const maxOldScanReason = 128

// scheduledScan applies the report of a scan that no command has requested.
func (t *tx) scheduledScan(agentID string, r *api.Report, known *KnownParts) *api.Error {
	var row agentRow
	if !t.get(idKey(keyAgent, agentID), &row) || !row.Agent.RevokedAt.IsZero() {
		return api.Errorf(api.CodeNotFound, "agent %.128q is not known", agentID)
	}
	if err := t.checkKnown(known); err != nil {
		return err
	}
	t.putScan(agentID, r, known)
	return nil
}

// putScan stores the scan from a command's final report, if there is one. Even a patch set that failed
// has changed the machine.
func (t *tx) putScan(agentID string, r *api.Report, known *KnownParts) {
	if r.Inventory == nil || !r.State.Terminal() || r.State == api.StateCancelled {
		return
	}
	inv := *r.Inventory
	inv.Failed = time.Time{}
	if !t.uses(levelLongReasons) {
		inv.Problem, inv.Reboot = truncate(inv.Problem, maxOldScanReason), truncate(inv.Reboot, maxOldScanReason)
	}
	if !t.uses(LevelBlocks) {
		inv.OS.Codename = ""
	}
	if !t.uses(levelUnchecked) {
		inv.Indexes = slices.Clone(inv.Indexes)
		for i := range inv.Indexes {
			inv.Indexes[i].Unchecked = false
		}
	}
	if !t.uses(levelSourceStatus) {
		inv.SourceStatus = nil
		inv.Updates = slices.Clone(inv.Updates)
		for i := range inv.Updates {
			inv.Updates[i].Vendor = ""
		}
	}
	if !t.uses(LevelStops) {
		inv.ImagesUnknown, inv.ServicesUnknown = false, false
	}
	if !t.uses(LevelCaveats) {
		inv.Blind, inv.Updates = api.Caveat{}, slices.Clone(inv.Updates)
		for i := range inv.Updates {
			inv.Updates[i].Kept = ""
		}
	}
	switch {
	case !t.uses(levelScans):
		if inv.SelfUpgrades, inv.Fingerprint = "", ""; r.State == api.StateSucceeded {
			t.putInventory(agentID, &inv, known)
		}
	case inv.Unknown() && inv.Pending == 0: // earlier agents report this as a success
		t.putFailedScan(agentID, &inv, known)
	default:
		before := t.outdatedBefore(agentID, &inv)
		t.putInventory(agentID, &inv, known)
		if before != nil {
			t.noteLostSets(agentID, before)
		}
	}
}

// putFailedScan records that a scan failed. The last successful result is kept, because an empty result
// would make the machine look up to date.
func (t *tx) putFailedScan(agentID string, inv *api.Inventory, known *KnownParts) {
	var row inventoryRow
	key := idKey(keyInventory, agentID)
	if !t.get(key, &row) || row.At.IsZero() {
		inv.At, inv.Failed = time.Time{}, t.now
		t.putInventory(agentID, inv, known)
		return
	}
	row.Problem, row.Failed = inv.Trim().Problem, t.now
	t.put(key, row)
}
