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

// An exclusion is an exception that also prevents its packages from being installed on its machines. Patch sets are
// not edited for it: each agent gets its exclusions with its settings, and keeps those packages back. If an agent is
// too old to do that, the set waits.

// exclusionsRow holds the package exclusions that are in force. Every poll needs them, so the index keeps a copy in
// memory.
type exclusionsRow struct {
	Changed uint64           `cbor:"1,keyasint"` // log index of the last change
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

func exceptionEndedBy(now time.Time) func(api.Acceptance) bool {
	return func(a api.Acceptance) bool { return a.EndedAt(now) }
}

// packagesExcludedOn returns the packages that are excluded on an agent, sorted.
func (r exclusionsRow) packagesExcludedOn(agent *api.Agent) (all excluded.Packages) {
	for i := range r.InForce {
		if e := &r.InForce[i]; e.Selector.Matches(agent) {
			all = append(all, e.Packages...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// excludedOnAll returns the packages of those exclusions that apply to all of the given agents.
func (x *index) excludedOnAll(agents *roaring.Bitmap) (all excluded.Packages) {
	for _, e := range x.exclusions.InForce {
		if roaring.AndNot(agents, x.selectAgents(e.Selector)).IsEmpty() {
			all = append(all, e.Packages...)
		}
	}
	return all
}

// blocksOverriddenByExclusion returns the IDs in ids of the blocks that a patch set may override. A block is a list of forbidden
// package versions. The set may override a block if an operator has excluded one of those versions as the faulty one,
// and the set does not contain that version.
func (x *index) blocksOverriddenByExclusion(set *setRow, ids []string) (passed []string) {
	for _, b := range x.blocks {
		leftOutCulprit := func(v api.PackageVersion) bool {
			return x.exclusions.blamesVersion(b, v) && !slices.Contains(set.Versions, v)
		}
		if slices.Contains(ids, b.id()) && slices.ContainsFunc(b.Versions, leftOutCulprit) {
			passed = append(passed, b.id())
		}
	}
	return passed
}

// blamesVersion reports whether an operator's exclusion of packages names v as the faulty version in block b. The exclusion
// must cover all machines of the block's scope, or all machines of the rollout that caused the block.
func (r exclusionsRow) blamesVersion(b *block, v api.PackageVersion) bool {
	return slices.ContainsFunc(r.InForce, func(e api.Acceptance) bool {
		wholeScope := b.Scope != nil && e.Selector.Contains(*b.Scope)
		return (wholeScope || e.Selector.Contains(b.Selector)) && excluded.Blames(&e, b.Since, b.FirstInstall, v)
	})
}

// withoutExcluded returns a copy of versions without the excluded packages.
func withoutExcluded(versions map[api.PackageVersion]bool, packages excluded.Packages) map[api.PackageVersion]bool {
	rest := maps.Clone(versions)
	maps.DeleteFunc(rest, func(v api.PackageVersion, _ bool) bool { return packages.Has(v.Name, v.Version) })
	return rest
}

// ExcludedPackages returns the packages that are excluded on an agent, sorted. It only reads memory.
func (m *Machine) ExcludedPackages(agentID string) excluded.Packages {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, known := m.index.ordinals[agentID]
	if !known {
		return nil
	}
	return m.index.exclusions.packagesExcludedOn(&m.index.rows[ordinal].Agent)
}

// ExclusionEnds returns when the exclusions of an agent end. It only reads memory.
func (m *Machine) ExclusionEnds(agentID string) excluded.Ends {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, known := m.index.ordinals[agentID]
	if !known {
		return nil
	}
	agent := &m.index.rows[ordinal].Agent
	return excluded.EndsOf(slices.DeleteFunc(slices.Clone(m.index.exclusions.InForce), func(e api.Acceptance) bool { return !e.Selector.Matches(agent) }))
}

// ExclusionLookup returns a function that lists the packages excluded on an agent. The function uses the exclusions
// that are in force now, and needs no lock.
func (m *Machine) ExclusionLookup() func(*api.Agent) excluded.Packages {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index.exclusions.packagesExcludedOn
}

// Exclusions returns the package exclusions that are in force for any of the selected agents, the oldest first.
func (m *Machine) Exclusions(among api.Selector) []api.Exclusion {
	m.mu.RLock()
	defer m.mu.RUnlock()
	all := []api.Exclusion{}
	for _, a := range m.index.exclusions.InForce {
		if m.index.selectAgents(a.Selector).Intersects(m.index.selectAgents(among)) {
			all = append(all, api.Exclusion{Acceptance: a})
		}
	}
	return all
}
