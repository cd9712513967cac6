package state

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// describedFor is how long after its publication the state keeps the contents of a set that nothing uses.
const describedFor = 30 * 24 * time.Hour

// setRow is what the state knows of a patch set.
type setRow struct {
	Published uint64 `cbor:"1,keyasint,omitempty"` // log index; 0 if it is not known

	// Described means that a DescribeSet has added the fields below, which are those of api.PatchSet.
	Described bool                 `cbor:"3,keyasint,omitempty"`
	Frozen    time.Time            `cbor:"4,keyasint,omitzero"`
	Versions  []api.PackageVersion `cbor:"5,keyasint,omitempty"` // in the order of api.PackageBits
	Releases  map[string][]string  `cbor:"6,keyasint,omitempty"` // by the URL of each index
	Policy    string               `cbor:"7,keyasint,omitempty"`
	Base      string               `cbor:"8,keyasint,omitempty"`
	CatchUp   bool                 `cbor:"9,keyasint,omitempty"`
	Passes    []string             `cbor:"10,keyasint,omitempty"`
	// KnowsBlocks means that its approver has looked for blocks.
	KnowsBlocks bool `cbor:"11,keyasint,omitempty"`
	// UpgradeFrom is the From of a release upgrade, and empty for other sets.
	UpgradeFrom string `cbor:"12,keyasint,omitempty"`
	// Excepted is empty below levelEitherOrder.
	Excepted []string `cbor:"13,keyasint,omitempty"`
}

// patchSet is a described set, with all that a poll needs of it.
type patchSet struct {
	row      setRow
	versions map[api.PackageVersion]bool
	foreign  *roaring.Bitmap               // the agents of other releases
	blocked  map[*block]api.PackageVersion // the blocks that have versions of the set, each with the first
	corrects map[*block]bool               // the result of isCorrection for these
}

func (s *patchSet) has(v api.PackageVersion) bool { return s.versions[v] }

// hasAll reports whether a set has each of some versions, for any architecture.
func (s *patchSet) hasAll(versions []api.PackageVersion) bool {
	own := map[[2]string]bool{}
	for _, v := range s.row.Versions {
		own[[2]string{v.Name, v.Version}] = true
	}
	return !slices.ContainsFunc(versions, func(v api.PackageVersion) bool { return !own[[2]string{v.Name, v.Version}] })
}

// overlaps reports whether two sets have a version in common. Either may be nil.
func (s *patchSet) overlaps(other *patchSet) bool {
	return s != nil && other != nil && slices.ContainsFunc(s.row.Versions, other.has)
}

// setOf returns the described set that a rollout installs, or nil.
func (x *index) setOf(r *rolloutRow) *patchSet {
	if !r.addsUp() {
		return nil
	}
	return x.sets[r.Version]
}

// addSet needs the assignments, the blocks and the systems of the index.
func (x *index) addSet(name string, row setRow) {
	s := &patchSet{row: row, versions: map[api.PackageVersion]bool{}, blocked: map[*block]api.PackageVersion{}}
	s.corrects = map[*block]bool{}
	for _, v := range row.Versions {
		s.versions[v] = true
	}
	s.foreign = x.foreignTo(s)
	for _, b := range x.blocks {
		s.compare(b)
	}
	for _, a := range x.assignments {
		if a.addsUp() && a.row.Version == name {
			a.set = s
		}
	}
	x.sets[name] = s
}

// loadPatches needs the agents, the assignments and the shared rows of the index.
func (x *index) loadPatches(r pebble.Reader) error {
	if err := x.loadScans(r); err != nil {
		return err
	}
	if err := x.loadExclusions(r); err != nil {
		return err
	}
	if err := x.loadBlocks(r); err != nil {
		return err
	}
	from, to := kindSpan(keySet)
	return scanRows(r, from, to, func(key, value []byte) (bool, error) {
		var row setRow
		err := unmarshal(value, &row)
		if row.Described {
			x.addSet(string(key[1:]), row)
		}
		return true, err
	})
}

// notePublishedSet creates the row of a new version, if that is a patch set.
func (t *tx) notePublishedSet(a *api.Artifact) {
	if a.Name == api.PatchesArtifact && t.uses(LevelBlocks) {
		t.put(idKey(keySet, a.Version), setRow{Published: t.index})
	}
}

// setsInUse returns the names of the sets whose contents a rule may need, sorted.
func (x *index) setsInUse() (names []string) {
	for _, a := range x.assignments {
		if a.addsUp() {
			names = append(names, a.row.Version)
		}
	}
	for _, r := range x.active {
		if r.row.addsUp() {
			names = append(names, r.row.Version)
		}
	}
	for _, b := range x.blocks {
		if b.Unread {
			names = append(names, b.Set)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// forgetSets drops the contents of old sets that nothing uses. Nodes describe such a set again if it is rolled out.
func (t *tx) forgetSets() {
	x := t.machine.index
	inUse := x.setsInUse()
	for name, s := range x.sets {
		var a api.Artifact
		switch {
		case slices.Contains(inUse, name):
		case !t.get(artifactKey(api.PatchesArtifact, name), &a):
			t.delete(idKey(keySet, name))
			delete(x.sets, name)
		case t.now.Sub(a.PublishedAt) > describedFor:
			t.put(idKey(keySet, name), setRow{Published: s.row.Published})
			delete(x.sets, name)
		}
	}
}

// Undescribed returns the patch sets for which a node should propose a DescribeSet at the time now.
func (m *Machine) Undescribed(now time.Time) (sets []api.Artifact) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed || m.Level() < LevelBlocks {
		return nil
	}
	inUse := m.index.setsInUse()
	prefix := artifactKey(api.PatchesArtifact, "")
	m.fail(scanRows(m.db, prefix, prefixEnd(prefix), func(key, value []byte) (bool, error) {
		if m.index.sets[string(key[len(prefix):])] != nil {
			return true, nil
		}
		var a api.Artifact
		err := unmarshal(value, &a)
		recent := now.Sub(a.PublishedAt) < describedFor/2 // well before forgetSets, which has the leader's clock
		if recent || slices.Contains(inUse, a.Version) {
			sets = append(sets, a)
		}
		return true, err
	}))
	for _, b := range m.index.blocks {
		var a api.Artifact
		if b.Unread && m.readLocked(withdrawnKey(api.PatchesArtifact, b.Set), &a) {
			sets = append(sets, a)
		}
	}
	return sets
}
