package state

import (
	"encoding/binary"
	"slices"
	"time"
	"unique"

	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// inventoryRow is the last scan of a machine. Parts that many machines have in common are stored in shared rows, and
// referred to by number. A migrated row may contain the whole inventory instead.
type inventoryRow struct {
	api.Inventory
	System uint32 `cbor:"40,keyasint,omitempty"` // number of its systemFacts
	// Patches holds the numbers of updates, each as the difference from the one before. Most
	// machines have them in the same order, so that most differences take one byte.
	Patches []byte `cbor:"41,keyasint,omitempty"`
	// ImageSet is the number of the shared row with the machine's container images.
	ImageSet uint32 `cbor:"42,keyasint,omitempty"`
	last     int64  // the last number in Patches, cached while updates are added
}

// putInventory stores the result of an agent's scan, truncated to the size limits. The result replaces the agent's
// previous inventory.
func (t *tx) putInventory(agentID string, inv *api.Inventory, known *KnownParts) {
	key := idKey(keyInventory, agentID)
	var before inventoryRow
	t.get(key, &before)
	row := inventoryRow{Inventory: *inv.Trim()}
	row.StaysUp = row.StaysUp && t.hasNewRules() // nodes at Floor do not read it
	if known != nil {
		row.System = known.System
		row.Patches = slices.Clip(known.Patches)
		row.eachSharedNumber(func(number uint32) { t.machine.index.shared.values[number].uses++ })
	}
	if row.System == 0 {
		row.System = t.acquireSharedRow(sharedRow{System: factsOf(&row.Inventory)})
	}
	if row.System != 0 {
		setFacts(&row.Inventory, &systemFacts{})
	}
	if len(row.Images) > 0 {
		row.ImageSet = t.acquireSharedRow(sharedRow{Images: row.Images})
		if row.ImageSet != 0 {
			row.Images = nil
		}
	}
	updates := row.Updates
	row.Updates = nil
	for i := range updates {
		if number := t.acquireSharedRow(sharedRow{Update: &updates[i]}); number != 0 {
			row.addUpdate(number)
		} else {
			row.Updates = append(row.Updates, updates[i])
		}
	}
	t.put(key, row)
	t.machine.index.noteScan(agentID, &row)
	t.releaseSharedRows(&before) // do this last, so that shared rows which the new inventory also uses are not deleted
}

// deleteInventory deletes the inventory of an agent that leaves the cluster.
func (t *tx) deleteInventory(agentID string) {
	var row inventoryRow
	if t.get(idKey(keyInventory, agentID), &row) {
		t.delete(idKey(keyInventory, agentID))
		t.machine.index.noteScan(agentID, nil)
		t.releaseSharedRows(&row)
	}
}

// listedUpdates identifies the list of updates in a successful scan. Machines that are missing the same updates have
// equal values.
type listedUpdates struct {
	patches unique.Handle[string] // a copy of inventoryRow.Patches
	partial bool                  // the row has further updates, which are not shared
	staysUp bool                  // the machine would not boot a kernel among them
}

func (x *index) loadScans(r pebble.Reader) error {
	from, to := kindSpan(keyInventory)
	return scanRows(r, from, to, func(key, value []byte) (bool, error) {
		var row inventoryRow
		err := unmarshal(value, &row)
		x.noteScan(string(key[1:]), &row)
		return true, err
	})
}

// noteScan updates the in-memory copy of an agent's OS facts and missing updates. row is nil if the agent has no
// scan.
func (x *index) noteScan(agentID string, row *inventoryRow) {
	ordinal, known := x.ordinals[agentID]
	if !known {
		return
	}
	delete(x.updates, ordinal)
	if row == nil {
		x.setSystem(ordinal, nil)
		return
	}
	x.setSystem(ordinal, x.systemOf(row))
	if !row.At.IsZero() {
		x.updates[ordinal] = listedUpdates{patches: unique.Make(string(row.Patches)), partial: len(row.Updates) > 0, staysUp: row.StaysUp}
	}
}

// addUpdate appends the number of a shared update row to the inventory.
func (r *inventoryRow) addUpdate(number uint32) {
	if r.last == 0 {
		r.eachUpdateNumber(func(n uint32) { r.last = int64(n) })
	}
	r.Patches = binary.AppendVarint(r.Patches, int64(number)-r.last)
	r.last = int64(number)
}

// eachSharedNumber calls f with the number of each shared row that r refers to. A shared row holds data that the
// inventories of many machines have in common.
func (r *inventoryRow) eachSharedNumber(f func(number uint32)) {
	if r.System != 0 {
		f(r.System)
	}
	if r.ImageSet != 0 {
		f(r.ImageSet)
	}
	r.eachUpdateNumber(f)
}

func (r *inventoryRow) eachUpdateNumber(f func(number uint32)) {
	last := int64(0)
	for b := r.Patches; len(b) > 0; {
		difference, n := binary.Varint(b)
		if n <= 0 {
			return
		}
		last += difference
		f(uint32(last))
		b = b[n:]
	}
}

// Patch is an update that machines lack.
type Patch struct {
	api.PackageUpdate
	// Since is when a scan first found this version of the package. Zero if that is not known.
	Since time.Time
}

// Inventory returns the result of the last scan of an agent's machine.
func (m *Machine) Inventory(agentID string) (*api.Inventory, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var row inventoryRow
	if !m.readLocked(idKey(keyInventory, agentID), &row) {
		return &api.Inventory{}, false
	}
	return withUpdates(&row.Inventory, m.index.shared.expandInventory(&row, nil)), true
}

// EachInventory calls f with the inventory of every agent, sorted by id. f must not change the elements of an
// inventory's slices, because several inventories share these elements.
func (m *Machine) EachInventory(f func(agentID string, inv *api.Inventory)) {
	m.EachScan(func(agentID string, inv *api.Inventory, patches []*Patch) { f(agentID, withUpdates(inv, patches)) })
}

func withUpdates(inv *api.Inventory, patches []*Patch) *api.Inventory {
	inv.Updates = nil
	for _, p := range patches {
		inv.Updates = append(inv.Updates, p.PackageUpdate)
	}
	return inv
}

// EachScanOf is like EachScan for some agents, in their order. It skips those without a scan.
func (m *Machine) EachScanOf(agentIDs []string, f func(agentID string, inv *api.Inventory, patches []*Patch)) {
	var patches []*Patch
	for _, id := range agentIDs {
		var row inventoryRow
		m.mu.RLock()
		found := m.readLocked(idKey(keyInventory, id), &row)
		patches = m.index.shared.expandInventory(&row, patches[:0])
		m.mu.RUnlock()
		if found {
			f(id, &row.Inventory, patches)
		}
	}
}

// EachScan calls f with the inventory of every agent, sorted by id. The missing updates are passed in patches, not in
// inv. Agents that lack the same update get the same pointer. f must not change its arguments, and must not keep the
// slice patches.
func (m *Machine) EachScan(f func(agentID string, inv *api.Inventory, patches []*Patch)) {
	m.mu.RLock()
	it, err := m.rowsLocked(kindSpan(keyInventory))
	shared := m.index.shared.view()
	m.mu.RUnlock()
	if err != nil {
		return
	}
	var patches []*Patch
	for ok := it.First(); ok; ok = it.Next() {
		var row inventoryRow
		if err := unmarshal(it.Value(), &row); err != nil {
			m.fail(err)
			break
		}
		patches = shared.expandInventory(&row, patches[:0])
		f(string(it.Key()[1:]), &row.Inventory, patches)
	}
	m.fail(it.Close())
}
