package state

import (
	"encoding/binary"
	"slices"
	"time"
	"unique"

	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// maxOldUpdates is the number of updates in an inventory below levelShared.
const maxOldUpdates = 256

// inventoryRow is the last scan of a machine. What many machines have in common is in rows of
// its own, and these are referred to by number. Rows from before levelShared contain the whole
// inventory.
type inventoryRow struct {
	api.Inventory
	System uint32 `cbor:"40,keyasint,omitempty"` // number of its systemFacts
	// Patches holds the numbers of updates, each as the difference from the one before. Most
	// machines have them in the same order, so that most differences take one byte.
	Patches []byte `cbor:"41,keyasint,omitempty"`
	// ImageSet is the number of the row with its images: machines of one purpose have the same.
	ImageSet uint32 `cbor:"42,keyasint,omitempty"`
	last     int64  // number in Patches, while add is in use
}

// putInventory stores the result of a successful scan, truncated to its limits. It replaces the
// previous one.
func (t *tx) putInventory(agentID string, inv *api.Inventory, known *KnownParts) {
	key := idKey(keyInventory, agentID)
	if !t.uses(levelShared) {
		old := *inv
		old.Indexes, old.Reboot, old.Services, old.Updates, old.Images = nil, "", nil, nil, nil
		for _, u := range inv.Updates {
			old.Updates = append(old.Updates, api.PackageUpdate{Name: u.Name, Installed: u.Installed, Candidate: u.Candidate, Security: u.Security, Held: u.Held})
		}
		old = *old.Trim()
		old.Updates = old.Updates[:min(len(old.Updates), maxOldUpdates)]
		t.put(key, old)
		t.machine.index.noteScan(agentID, &inventoryRow{Inventory: old})
		return
	}
	var before inventoryRow
	t.get(key, &before)
	row := inventoryRow{Inventory: *inv.Trim()}
	if known != nil {
		row.System, row.Patches = known.System, slices.Clip(known.Patches)
		row.numbers(func(number uint32) { t.machine.index.shared.values[number].uses++ })
	}
	if row.System == 0 {
		row.System = t.share(sharedRow{System: factsOf(&row.Inventory)})
	}
	if row.System != 0 {
		setFacts(&row.Inventory, &systemFacts{})
	}
	if !t.uses(levelImages) {
		row.Images = nil
	}
	if len(row.Images) > 0 {
		if row.ImageSet = t.share(sharedRow{Images: row.Images}); row.ImageSet != 0 {
			row.Images = nil
		}
	}
	updates := row.Updates
	row.Updates = nil
	for i := range updates {
		if number := t.share(sharedRow{Update: &updates[i]}); number != 0 {
			row.add(number)
		} else {
			row.Updates = append(row.Updates, updates[i])
		}
	}
	t.put(key, row)
	t.machine.index.noteScan(agentID, &row)
	t.unshare(&before) // last, so that rows which both inventories need are not deleted
}

// deleteInventory deletes the inventory of an agent that leaves the cluster.
func (t *tx) deleteInventory(agentID string) {
	var row inventoryRow
	if t.uses(levelShared) && t.get(idKey(keyInventory, agentID), &row) {
		t.delete(idKey(keyInventory, agentID))
		t.machine.index.noteScan(agentID, nil)
		t.unshare(&row)
	}
}

// listedUpdates stands for the updates of a successful scan in memory. Machines that lack the same have equal ones.
type listedUpdates struct {
	patches unique.Handle[string] // those of inventoryRow
	partial bool                  // the row has further updates, which are not shared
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

// noteScan keeps in memory what rules need of an agent's last scan. row is nil if it has none.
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
		x.updates[ordinal] = listedUpdates{patches: unique.Make(string(row.Patches)), partial: len(row.Updates) > 0}
	}
}

// add appends the number of an update.
func (r *inventoryRow) add(number uint32) {
	if r.last == 0 {
		r.patches(func(n uint32) { r.last = int64(n) })
	}
	r.Patches = binary.AppendVarint(r.Patches, int64(number)-r.last)
	r.last = int64(number)
}

// numbers calls f with the number of each shared row that r refers to.
func (r *inventoryRow) numbers(f func(number uint32)) {
	if r.System != 0 {
		f(r.System)
	}
	if r.ImageSet != 0 {
		f(r.ImageSet)
	}
	r.patches(f)
}

func (r *inventoryRow) patches(f func(number uint32)) {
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
	return withUpdates(&row.Inventory, m.index.shared.complete(&row, nil)), true
}

// EachInventory calls f with the inventory of every agent, sorted by id. f must not change what
// slices contain: several inventories share it.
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

// EachScan calls f with the inventory of every agent, sorted by id. The updates are in patches
// instead of inv: agents with the same update have the same pointer. f must not change anything
// and must not keep patches.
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
		patches = shared.complete(&row, patches[:0])
		f(string(it.Key()[1:]), &row.Inventory, patches)
	}
	m.fail(it.Close())
}
