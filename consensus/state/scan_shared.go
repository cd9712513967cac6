package state

import (
	"encoding/binary"
	"maps"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// maxShared is the maximum number of shared rows, all of which are kept in memory. Further data is stored in each
// inventory instead.
const maxShared = 1 << 17

// sharedRow is a part of inventories that many machines have in common. It is deleted with the
// last inventory that refers to it.
type sharedRow struct {
	Update *api.PackageUpdate `cbor:"1,keyasint,omitempty"`
	System *systemFacts       `cbor:"2,keyasint,omitempty"`
	Since  time.Time          `cbor:"3,keyasint,omitzero"` // when a scan first found the version in Update
	Images []api.MachineImage `cbor:"4,keyasint,omitempty"`
}

// systemFacts are those facts of an inventory that seldom change.
type systemFacts struct {
	OS      api.OSFacts        `cbor:"1,keyasint"`
	Manager string             `cbor:"2,keyasint,omitempty"`
	Sources []string           `cbor:"3,keyasint,omitempty"`
	Indexes []api.PackageIndex `cbor:"4,keyasint,omitempty"`
	Status  []api.SourceStatus `cbor:"5,keyasint,omitempty"`
}

func factsOf(inv *api.Inventory) *systemFacts {
	return &systemFacts{OS: inv.OS, Manager: inv.Manager, Sources: inv.Sources, Indexes: inv.Indexes, Status: inv.SourceStatus}
}

// setFacts copies the operating system facts from f into an inventory.
func setFacts(inv *api.Inventory, f *systemFacts) {
	inv.OS = f.OS
	inv.Manager = f.Manager
	inv.Sources = f.Sources
	inv.Indexes = f.Indexes
	inv.SourceStatus = f.Status
}

// sharedIndex holds all shared rows in memory, with a count of the inventories that refer to each. The counts are not
// stored, because every scan would otherwise rewrite hundreds of rows.
type sharedIndex struct {
	values   map[uint32]*sharedValue
	numbers  map[string]uint32                   // by the encoded row without its time
	versions map[api.PackageVersion]*seenVersion // the candidates of all updates
}

// sharedValue is a shared row in memory. Only its reference count, uses, ever changes.
type sharedValue struct {
	patch  *Patch // nil for other rows
	system *systemFacts
	images []api.MachineImage
	key    string // in numbers
	uses   int
}

type seenVersion struct {
	since time.Time
	rows  int
}

func newSharedIndex() *sharedIndex {
	return &sharedIndex{values: map[uint32]*sharedValue{}, numbers: map[string]uint32{}, versions: map[api.PackageVersion]*seenVersion{}}
}

func (x *sharedIndex) load(r pebble.Reader) error {
	from, to := kindSpan(keyShared)
	err := scanRows(r, from, to, func(key, value []byte) (bool, error) {
		var row sharedRow
		if err := unmarshal(value, &row); err != nil {
			return false, err
		}
		encoded, err := row.key()
		x.add(binary.BigEndian.Uint32(key[1:]), encoded, row)
		return true, err
	})
	if err != nil {
		return err
	}
	from, to = kindSpan(keyInventory)
	return scanRows(r, from, to, func(_, value []byte) (bool, error) {
		var row inventoryRow
		err := unmarshal(value, &row)
		row.eachSharedNumber(func(number uint32) {
			if v := x.values[number]; v != nil {
				v.uses++
			}
		})
		return true, err
	})
}

// key returns the encoded row without the field Since, so that rows with the same content have the same key.
func (r sharedRow) key() (string, error) {
	r.Since = time.Time{}
	b, err := marshal(r)
	return string(b), err
}

func (x *sharedIndex) add(number uint32, key string, row sharedRow) *sharedValue {
	v := &sharedValue{key: key, system: row.System, images: row.Images}
	x.values[number] = v
	x.numbers[key] = number
	if u := row.Update; u != nil {
		v.patch = &Patch{PackageUpdate: *u, Since: row.Since}
		if x.versions[versionOf(u)] == nil {
			x.versions[versionOf(u)] = &seenVersion{since: row.Since}
		}
		x.versions[versionOf(u)].rows++
	}
	return v
}

func versionOf(u *api.PackageUpdate) api.PackageVersion {
	return api.PackageVersion{Name: u.Name, Arch: u.Arch, Version: u.Candidate}
}

func (x *sharedIndex) remove(number uint32) {
	v := x.values[number]
	delete(x.values, number)
	delete(x.numbers, v.key)
	if v.patch == nil {
		return
	}
	seen := x.versions[versionOf(&v.patch.PackageUpdate)]
	seen.rows--
	if seen.rows == 0 {
		delete(x.versions, versionOf(&v.patch.PackageUpdate))
	}
}

// acquireSharedRow returns the number of the shared row with this content, and increments its reference count. It
// creates the row if needed, and returns 0 if there are too many rows.
func (t *tx) acquireSharedRow(row sharedRow) uint32 {
	x := t.machine.index.shared
	key, err := row.key()
	if err != nil {
		t.fail(err)
		return 0
	}
	number, ok := x.numbers[key]
	if !ok {
		if len(x.values) >= maxShared || t.err != nil {
			return 0
		}
		if row.Update != nil {
			row.Since = t.now
			if seen := x.versions[versionOf(row.Update)]; seen != nil {
				row.Since = seen.since
			}
		}
		number = t.nextSharedNumber()
		t.put(sharedKey(number), row)
		x.add(number, key, row)
	}
	x.values[number].uses++
	return number
}

// releaseSharedRows decrements the reference counts of an inventory's shared rows, and deletes the rows that are no
// longer used.
func (t *tx) releaseSharedRows(row *inventoryRow) {
	x := t.machine.index.shared
	row.eachSharedNumber(func(number uint32) {
		v := x.values[number]
		if v == nil {
			return
		}
		v.uses--
		if v.uses == 0 {
			t.delete(sharedKey(number))
			x.remove(number)
		}
	})
}

// nextSharedNumber returns a number that no shared row has had. The first one is 1.
func (t *tx) nextSharedNumber() uint32 {
	var last uint32
	t.get(keyNextShared, &last)
	t.put(keyNextShared, last+1)
	return last + 1
}

func sharedKey(number uint32) []byte { return binary.BigEndian.AppendUint32([]byte{keyShared}, number) }

// sharedView is the content of the shared rows at one moment.
type sharedView map[uint32]*sharedValue

func (x *sharedIndex) view() sharedView { return maps.Clone(x.values) }

func (x *sharedIndex) expandInventory(row *inventoryRow, patches []*Patch) []*Patch {
	return sharedView(x.values).expandInventory(row, patches)
}

// expandInventory completes an inventory with the system facts and images that are stored in shared rows. It appends
// the inventory's missing updates to patches, and returns the result.
func (s sharedView) expandInventory(row *inventoryRow, patches []*Patch) []*Patch {
	if v := s[row.System]; v != nil && v.system != nil {
		setFacts(&row.Inventory, v.system)
	}
	if v := s[row.ImageSet]; v != nil {
		row.Images = v.images
	}
	row.eachUpdateNumber(func(number uint32) {
		if v := s[number]; v != nil && v.patch != nil {
			patches = append(patches, v.patch)
		}
	})
	for _, u := range row.Updates { // these updates are stored in the inventory itself, not in shared rows
		patches = append(patches, &Patch{PackageUpdate: u})
	}
	return patches
}
