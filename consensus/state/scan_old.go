package state

import (
	"slices"

	"redflag/api"
	"redflag/internal/wire/protocol"
)

// maxOldUpdates limits the number of updates in an inventory while the cluster's log level is below levelShared
// (older versions).
const maxOldUpdates = 256

// putUnsharedInventory stores a scan as older versions did: in one row, and only with the fields that those versions
// know. It is used while the cluster's log level is below levelShared.
func (t *tx) putUnsharedInventory(agentID string, inv *api.Inventory) {
	old := *inv
	old.Indexes = nil
	old.Reboot = ""
	old.Services = nil
	old.Updates = nil
	old.Images = nil
	for _, u := range inv.Updates {
		old.Updates = append(old.Updates, api.PackageUpdate{Name: u.Name, Installed: u.Installed, Candidate: u.Candidate, Security: u.Security, Held: u.Held})
	}
	old = *old.Trim()
	old.Updates = old.Updates[:min(len(old.Updates), maxOldUpdates)]
	t.put(idKey(keyInventory, agentID), old)
	t.machine.index.noteScan(agentID, &inventoryRow{Inventory: old})
}

// maxOldScanReason limits the reasons in a scan, in bytes, while the cluster's log level is below levelLongReasons
// (older versions).
const maxOldScanReason = 128

// dropNewerScanFields clears the fields of a scan that are newer than the cluster's level, so that nodes of all
// versions store the same row.
func (t *tx) dropNewerScanFields(inv *api.Inventory) {
	if !t.hasLevel(levelLongReasons) {
		inv.Problem = truncate(inv.Problem, maxOldScanReason)
		inv.Reboot = truncate(inv.Reboot, maxOldScanReason)
	}
	if !t.hasLevel(LevelBlocks) {
		inv.OS.Codename = ""
	}
	if !t.hasLevel(levelUnchecked) {
		inv.Indexes = slices.Clone(inv.Indexes)
		for i := range inv.Indexes {
			inv.Indexes[i].Unchecked = false
		}
	}
	if !t.hasLevel(protocol.LevelExclusions) {
		inv.Updates = slices.Clone(inv.Updates)
		for i := range inv.Updates {
			inv.Updates[i].NeedsExcluded = ""
		}
	}
	if !t.hasLevel(levelSourceStatus) {
		inv.SourceStatus = nil
		inv.Updates = slices.Clone(inv.Updates)
		for i := range inv.Updates {
			inv.Updates[i].Vendor = ""
		}
	}
	if !t.hasLevel(LevelStops) {
		inv.ImagesUnknown = false
		inv.ServicesUnknown = false
	}
	if !t.hasLevel(LevelCaveats) {
		inv.Blind = api.Caveat{}
		inv.Updates = slices.Clone(inv.Updates)
		for i := range inv.Updates {
			inv.Updates[i].Kept = ""
		}
	}
}
