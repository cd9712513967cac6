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

// AbbreviateReports shortens an agent's reports for a log entry. Where the state already stores a part of the
// inventory, it replaces that part by a reference. If the stored part is deleted before the entry is applied, the
// first report fails with CodeStale. The caller must then propose the full reports.
func (m *Machine) AbbreviateReports(agentID string, reports []api.Report) AgentReports {
	whole := AgentReports{AgentID: agentID, Reports: reports}
	if len(reports) == 0 || reports[0].Inventory == nil {
		return whole
	}
	inv := reports[0].Inventory.Trim()
	m.mu.RLock()
	defer m.mu.RUnlock()
	x := m.index.shared
	row := inventoryRow{}
	row.System = x.numberOf(sharedRow{System: factsOf(inv)})
	if row.System != 0 {
		setFacts(inv, &systemFacts{})
	}
	inv.Updates = slices.DeleteFunc(inv.Updates, func(u api.PackageUpdate) bool {
		number := x.numberOf(sharedRow{Update: &u})
		if number != 0 {
			row.addUpdate(number)
		}
		return number != 0
	})
	whole.Reports = slices.Clone(reports)
	whole.Reports[0].Inventory = inv
	whole.Known = &KnownParts{System: row.System, Patches: row.Patches}
	return whole
}

// numberOf returns the number of the stored shared row (a part that many inventories have in common) with the same
// content as row, or 0 if there is none.
func (x *sharedIndex) numberOf(row sharedRow) uint32 {
	key, err := row.key()
	if err != nil {
		return 0
	}
	return x.numbers[key]
}

// checkKnownParts checks the references by which a report names parts of an inventory that the state already stores. It
// returns a CodeStale error if one of these parts does not exist.
func (t *tx) checkKnownParts(known *KnownParts) *api.Error {
	if known == nil {
		return nil
	}
	values := t.machine.index.shared.values
	updates := 0
	missing := false
	if known.System != 0 {
		v := values[known.System]
		missing = v == nil || v.system == nil
	}
	(&inventoryRow{Patches: known.Patches}).eachUpdateNumber(func(number uint32) {
		v := values[number]
		missing = missing || v == nil || v.patch == nil
		updates++
	})
	if missing || updates > maxUpdates {
		return api.Errorf(api.CodeStale, "the inventory refers to updates that are not known").WithHint("send all of it")
	}
	return nil
}
