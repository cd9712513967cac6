package state

import (
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
	"redflag/internal/distro/excluded"
)

// An exclusion is an acceptance that also keeps its packages from its machines. No set is edited for it: each agent gets
// its exclusions with its settings, and keeps these packages back. A set waits for an agent that is too old for that.

// exclusionsRow has the exclusions in force. Every poll needs them, so the index has a copy.
type exclusionsRow struct {
	Changed uint64           `cbor:"1,keyasint"` // log index
	InForce []api.Acceptance `cbor:"2,keyasint,omitempty"`
}

func (x *index) loadExclusions(r pebble.Reader) error {
	_, err := getRow(r, keyExclusions, &x.exclusions)
	return err
}

// putExclusions replaces the exclusions in force, which makes all agents fetch their settings again.
func (t *tx) putExclusions(inForce []api.Acceptance) {
	row := exclusionsRow{Changed: t.index, InForce: inForce}
	t.put(keyExclusions, row)
	t.machine.index.exclusions = row
}

// endExclusions ends the exclusions for which ends returns true.
func (t *tx) endExclusions(ends func(api.Acceptance) bool) {
	all := t.machine.index.exclusions.InForce
	if slices.ContainsFunc(all, ends) {
		t.putExclusions(slices.DeleteFunc(slices.Clone(all), ends))
	}
}

func endedAt(now time.Time) func(api.Acceptance) bool {
	return func(a api.Acceptance) bool { return a.EndedAt(now) }
}

// on returns the packages that are excluded on an agent, sorted.
func (r exclusionsRow) on(agent *api.Agent) (all excluded.Packages) {
	for i := range r.InForce {
		if e := &r.InForce[i]; e.Selector.Matches(agent) {
			all = append(all, e.Packages...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// excludedOnAll returns the packages of the exclusions that apply to every one of some agents.
func (x *index) excludedOnAll(agents *roaring.Bitmap) (all excluded.Packages) {
	for _, e := range x.exclusions.InForce {
		if roaring.AndNot(agents, x.selected(e.Selector)).IsEmpty() {
			all = append(all, e.Packages...)
		}
	}
	return all
}

// withoutExcluded returns a copy of versions that lacks some packages.
func withoutExcluded(versions map[api.PackageVersion]bool, packages excluded.Packages) map[api.PackageVersion]bool {
	rest := maps.Clone(versions)
	maps.DeleteFunc(rest, func(v api.PackageVersion, _ bool) bool { return packages.Has(v.Name, v.Version) })
	return rest
}

// firstOf returns the first version of a set that is among some packages.
func (s *patchSet) firstOf(packages excluded.Packages) (_ api.PackageVersion, found bool) {
	i := slices.IndexFunc(s.row.Versions, func(v api.PackageVersion) bool { return packages.Has(v.Name, v.Version) })
	if i < 0 {
		return api.PackageVersion{}, false
	}
	return s.row.Versions[i], true
}

// Excluded returns the packages that are excluded on an agent, sorted. It only reads memory.
func (m *Machine) Excluded(agentID string) excluded.Packages {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, known := m.index.ordinals[agentID]
	if !known {
		return nil
	}
	return m.index.exclusions.on(&m.index.rows[ordinal].Agent)
}

// Excluder returns Excluded for the exclusions of this moment, as a function that needs no lock.
func (m *Machine) Excluder() func(*api.Agent) excluded.Packages {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.exclusions.on
}

// ExcludedIn names a version of a set that is excluded on an agent, or returns "". If the agent has exclusions and the
// set is not described yet, it names the set.
func (m *Machine) ExcludedIn(agentID, set string) string {
	packages := m.Excluded(agentID)
	if len(packages) == 0 {
		return ""
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.index.sets[set]
	if s == nil {
		return "what " + set + " may contain"
	}
	v, found := s.firstOf(packages)
	if !found {
		return ""
	}
	return v.Name + " " + v.Version
}

// SetOfCommand returns the patch set that an unfinished rollout's command installs, or "". It only reads memory.
func (m *Machine) SetOfCommand(commandID string) string {
	rolloutID, _, _ := api.SplitCommandID(commandID)
	m.mu.RLock()
	defer m.mu.RUnlock()
	if r := m.index.byID[rolloutID]; r != nil && r.row.addsUp() {
		return r.row.Version
	}
	return ""
}

// Exclusions returns the exclusions in force for any of the selected agents, the oldest first. old returns those of
// them that are too old to keep a package back. It is called without the lock, and only if there is an exclusion.
func (m *Machine) Exclusions(among api.Selector, old func() *roaring.Bitmap) []api.Exclusion {
	m.mu.RLock()
	none := len(m.index.exclusions.InForce) == 0
	m.mu.RUnlock()
	all := []api.Exclusion{}
	if none {
		return all
	}
	tooOld := old()
	m.mu.RLock()
	defer m.mu.RUnlock()
	x := m.index
	for _, a := range x.exclusions.InForce {
		agents := roaring.And(x.selected(a.Selector), x.selected(among))
		if !agents.IsEmpty() {
			all = append(all, x.publicExclusion(a, roaring.And(agents, tooOld).ToArray()))
		}
	}
	return all
}

// maxOldAgents is the length of api.Exclusion.OldAgents.
const maxOldAgents = 20

func (x *index) publicExclusion(a api.Acceptance, old []uint32) api.Exclusion {
	e := api.Exclusion{Acceptance: a}
	for _, ordinal := range old[:min(len(old), maxOldAgents)] {
		e.OldAgents = append(e.OldAgents, x.agents[ordinal].id)
	}
	for _, set := range x.assignments {
		if set.set == nil || !slices.ContainsFunc(old, func(ordinal uint32) bool { return x.isComing(set, ordinal) }) {
			continue
		}
		if _, found := set.set.firstOf(a.Packages); found {
			e.Waiting = append(e.Waiting, set.row.Rollout)
		}
	}
	return e
}
