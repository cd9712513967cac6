package state

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// describedFor is how long after its publication the state keeps the contents of an unused patch set.
const describedFor = 30 * 24 * time.Hour

// setRow is what the state knows of a patch set.
type setRow struct {
	Published uint64 `cbor:"1,keyasint,omitempty"` // log index of the publication; 0 if it is not known

	// Described means that the set's contents are known: a DescribeSet entry has filled in the fields below from the
	// api.PatchSet.
	Described bool                 `cbor:"3,keyasint,omitempty"`
	Frozen    time.Time            `cbor:"4,keyasint,omitzero"`
	Versions  []api.PackageVersion `cbor:"5,keyasint,omitempty"` // in the order of api.PackageBits
	Releases  map[string][]string  `cbor:"6,keyasint,omitempty"` // the OS releases of each repository index, by its URL
	Policy    string               `cbor:"7,keyasint,omitempty"`
	Base      string               `cbor:"8,keyasint,omitempty"`
	CatchUp   bool                 `cbor:"9,keyasint,omitempty"`
	Passes    []string             `cbor:"10,keyasint,omitempty"`
	// KnowsBlocks means that the set was approved by a version that checks for blocks, so Passes lists all blocks that
	// it overrides.
	KnowsBlocks bool `cbor:"11,keyasint,omitempty"`
	// UpgradeFrom is the OS release that a release upgrade starts from. It is empty for other sets.
	UpgradeFrom string `cbor:"12,keyasint,omitempty"`
	// Excepted lists the packages that the approver left out by name.
	Excepted []string `cbor:"13,keyasint,omitempty"`
}

// patchSet is a patch set whose contents are known, with lookup tables that let a poll check it without reading the
// store.
type patchSet struct {
	row      setRow
	versions map[api.PackageVersion]bool
	foreign  *roaring.Bitmap               // the agents that run an OS release to which the set does not apply
	blocked  map[*block]api.PackageVersion // the blocks that contain a version of this set, each with the first such version
	corrects map[*block]bool               // for each of those blocks, whether this set is a correction
}

func (s *patchSet) has(v api.PackageVersion) bool { return s.versions[v] }

// hasAllVersions reports whether the patch set contains all of the given versions, ignoring their architecture.
func (s *patchSet) hasAllVersions(versions []api.PackageVersion) bool {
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

// patchSetOf returns the patch set that a rollout installs. It returns nil for other rollouts, and if the set's
// contents are not known yet.
func (x *index) patchSetOf(r *rolloutRow) *patchSet {
	if !r.installsPatchSet() {
		return nil
	}
	return x.sets[r.Version]
}

// addSet adds a patch set with known contents to the in-memory index. x.assignments, x.blocks and the agents' scans
// must be loaded already.
func (x *index) addSet(name string, row setRow) {
	s := &patchSet{row: row, versions: map[api.PackageVersion]bool{}, blocked: map[*block]api.PackageVersion{}}
	s.corrects = map[*block]bool{}
	for _, v := range row.Versions {
		s.versions[v] = true
	}
	s.foreign = x.agentsOfOtherReleases(s)
	for _, b := range x.blocks {
		s.matchAgainstBlock(b)
	}
	for _, a := range x.assignments {
		if a.isPatchSet() && a.row.Version == name {
			a.set = s
		}
	}
	x.sets[name] = s
}

// loadPatches loads the scans, exclusions, blocks and patch sets into the index. The agents, assignments and shared
// rows must be loaded already.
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

// notePublishedSet records the log index at which a patch set was published. It ignores other artifacts.
func (t *tx) notePublishedSet(a *api.Artifact) {
	if a.Name == api.PatchesArtifact {
		t.put(idKey(keySet, a.Version), setRow{Published: t.index})
	}
}

// setsInUse returns the sorted names of the patch sets whose contents are still needed. A set is needed if it is
// assigned to machines, is being rolled out, or has a block whose package versions are not filled in yet.
func (x *index) setsInUse() (names []string) {
	for _, a := range x.assignments {
		if a.isPatchSet() {
			names = append(names, a.row.Version)
		}
	}
	for _, r := range x.active {
		if r.row.installsPatchSet() {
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

// forgetUnusedSets deletes the stored contents of old patch sets that nothing uses. If such a set is rolled out
// again, a node proposes its contents again.
func (t *tx) forgetUnusedSets() {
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

// SetsToDescribe returns the recent or used patch sets whose contents the state does not know. A node should propose
// a DescribeSet for each.
func (m *Machine) SetsToDescribe(now time.Time) (sets []api.Artifact) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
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
		// Only half of describedFor counts as recent. Otherwise a node could propose a set's contents again just after
		// the leader has deleted them.
		recent := now.Sub(a.PublishedAt) < describedFor/2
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
