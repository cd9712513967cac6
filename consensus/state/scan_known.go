package state

import (
	"slices"

	"redflag/api"
)

// KnownParts names shared rows that an inventory in an entry would repeat. A scan of many
// machines would otherwise fill the log with copies of the same updates.
type KnownParts struct {
	System  uint32 `cbor:"1,keyasint,omitempty"`
	Patches []byte `cbor:"2,keyasint,omitempty"` // as in inventoryRow
}

// Abbreviate returns the reports of an agent for an entry, in which the parts of an inventory
// that the state already has are only named. These can be deleted before the entry is applied:
// then the error of the first report has CodeStale, and the caller proposes the whole reports.
func (m *Machine) Abbreviate(agentID string, reports []api.Report) AgentReports {
	whole := AgentReports{AgentID: agentID, Reports: reports}
	if m.Level() < levelShared || len(reports) == 0 || reports[0].Inventory == nil {
		return whole
	}
	inv := reports[0].Inventory.Trim()
	m.mu.RLock()
	defer m.mu.RUnlock()
	x, row := m.index.shared, inventoryRow{}
	if row.System = x.number(sharedRow{System: factsOf(inv)}); row.System != 0 {
		setFacts(inv, &systemFacts{})
	}
	inv.Updates = slices.DeleteFunc(inv.Updates, func(u api.PackageUpdate) bool {
		number := x.number(sharedRow{Update: &u})
		if number != 0 {
			row.add(number)
		}
		return number != 0
	})
	whole.Reports = slices.Clone(reports)
	whole.Reports[0].Inventory = inv
	whole.Known = &KnownParts{System: row.System, Patches: row.Patches}
	return whole
}

// number returns the number of a shared row, or 0 if there is none with this content.
func (x *sharedIndex) number(row sharedRow) uint32 {
	key, err := row.key()
	if err != nil {
		return 0
	}
	return x.numbers[key]
}

// checkKnown refuses parts that the state does not have, or has no longer.
func (t *tx) checkKnown(known *KnownParts) *api.Error {
	if known == nil {
		return nil
	}
	values, updates, missing := t.machine.index.shared.values, 0, false
	if known.System != 0 {
		v := values[known.System]
		missing = v == nil || v.system == nil
	}
	(&inventoryRow{Patches: known.Patches}).patches(func(number uint32) {
		v := values[number]
		missing = missing || v == nil || v.patch == nil
		updates++
	})
	if missing || updates > maxUpdates || !t.uses(levelShared) {
		return api.Errorf(api.CodeStale, "the inventory refers to updates that are not known").WithHint("send all of it")
	}
	return nil
}
