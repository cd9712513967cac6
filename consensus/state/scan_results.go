package state

import (
	"time"

	"redflag/api"
)

// applyScheduledScan applies the report of a scan that no command has requested.
func (t *tx) applyScheduledScan(agentID string, r *api.Report, known *KnownParts) *api.Error {
	var row agentRow
	if !t.get(idKey(keyAgent, agentID), &row) || !row.Agent.RevokedAt.IsZero() {
		return api.Errorf(api.CodeNotFound, "agent %.128q is not known", agentID)
	}
	if err := t.checkKnownParts(known); err != nil {
		return err
	}
	t.putScan(agentID, r, known)
	return nil
}

// putScan stores the scan in a command's final report, if the report has one. It stores the scan even if the command
// has failed, because a failed patch set may have changed the machine.
func (t *tx) putScan(agentID string, r *api.Report, known *KnownParts) {
	if r.Inventory == nil || !r.State.Terminal() || r.State == api.StateCancelled {
		return
	}
	inv := *r.Inventory
	inv.Failed = time.Time{}
	if inv.Unknown() && inv.Pending == 0 { // the scan has failed, even if the agent reports a success
		t.putFailedScan(agentID, &inv, known)
		return
	}
	before := t.previouslyOutdatedPackages(agentID, &inv)
	t.putInventory(agentID, &inv, known)
	if before != nil {
		t.noteLostSets(agentID, before)
	}
}

// putFailedScan records that a scan failed. The last successful result is kept, because an empty result
// would make the machine look up to date.
func (t *tx) putFailedScan(agentID string, inv *api.Inventory, known *KnownParts) {
	var row inventoryRow
	key := idKey(keyInventory, agentID)
	if !t.get(key, &row) || row.At.IsZero() {
		inv.At = time.Time{}
		inv.Failed = t.now
		t.putInventory(agentID, inv, known)
		return
	}
	row.Problem = inv.Trim().Problem
	row.Failed = t.now
	t.put(key, row)
}
