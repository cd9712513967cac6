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

// AbbreviateReports returns an agent's reports for a log entry, with those parts of the inventory replaced by
// references that the state already has. If such a part is deleted before the entry is applied, the first report
// fails with CodeStale, and the caller must propose the full reports.
func (m *Machine) AbbreviateReports(agentID string, reports []api.Report) AgentReports {
	whole := AgentReports{AgentID: agentID, Reports: reports}
	if m.Level() < levelShared || len(reports) == 0 || reports[0].Inventory == nil {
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

// numberOf returns the number of a shared row, or 0 if there is none with this content.
func (x *sharedIndex) numberOf(row sharedRow) uint32 {
	key, err := row.key()
	if err != nil {
		return 0
	}
	return x.numbers[key]
}

// checkKnown refuses an abbreviated inventory that refers to shared rows which do not exist.
func (t *tx) checkKnown(known *KnownParts) *api.Error {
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
	if missing || updates > maxUpdates || !t.hasLevel(levelShared) {
		return api.Errorf(api.CodeStale, "the inventory refers to updates that are not known").WithHint("send all of it")
	}
	return nil
}
