package state

import (
	"cmp"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// Blocks returns the blocks of package versions that apply to any of the selected agents, the oldest first. If among
// is nil, it returns all blocks.
func (m *Machine) Blocks(among *api.Selector) []api.PatchBlock {
	m.mu.RLock()
	defer m.mu.RUnlock()
	x := m.index
	all := []api.PatchBlock{}
	if len(x.blocks) == 0 {
		return all
	}
	anywhere := missingVersions(x.shared.values)
	for _, b := range x.blocks {
		agents := x.agentsUnderBlock(b)
		if among != nil {
			agents.And(x.selectAgents(*among))
			if agents.IsEmpty() {
				continue
			}
		}
		one := m.toAPIBlock(b)
		one.Waiting = x.rolloutsWaitingFor(b, agents)
		missing := anywhere
		if !agents.Equals(x.all) {
			missing = missingVersions(x.updatesListedBy(agents))
		}
		unwanted := x.excludedOnAll(agents)
		for _, v := range b.Versions {
			if unwanted.Has(v.Name, v.Version) {
				continue
			}
			security, lacked := missing[v]
			one.Missing = one.Missing || lacked
			one.Security = one.Security || security
		}
		all = append(all, one)
	}
	return all
}

// toAPIBlock needs the lock.
func (m *Machine) toAPIBlock(b *block) api.PatchBlock {
	x := m.index
	out := api.PatchBlock{
		ID: b.id(), Rollout: b.Rollout, Set: b.Set, Policy: b.Policy, Cause: b.Cause, Since: b.Since, FirstInstall: b.FirstInstall,
		Versions: append([]api.PackageVersion{}, b.Versions...), Scope: b.Scope, Released: slices.Clone(b.Released),
		AwaitsFix: x.awaitsFix(b),
	}
	out.Advice = waits.BlockAdvice(&out, !m.isIrreversibleLocked(api.PatchesArtifact, b.Set))
	if b.Stop != nil {
		out.Reason = b.Stop.reason()
	}
	for _, ordinal := range b.Failed {
		out.Agents = append(out.Agents, x.agents[ordinal].id)
	}
	if len(b.Failed) > 0 {
		out.Failure = cmp.Or(b.Failure, "there is no report of how its change has ended")
	}
	return out
}

// awaitsFix reports whether a block of package versions only waits for a fixed package to appear. That is the case if
// the rollout that caused the block has ended, and the bad package is known. The bad package counts as known if the
// block has only one package, or if a later patch set of the same policy overrides the block.
func (x *index) awaitsFix(b *block) bool {
	if b.Cause == api.BlockHalted || b.Cause == api.BlockPaused || len(b.Versions) == 0 {
		return false
	}
	for _, s := range x.sets {
		if s.row.Policy == b.Policy && slices.Contains(s.row.Passes, b.id()) {
			return true
		}
	}
	return b.Versions[0].Name == b.Versions[len(b.Versions)-1].Name
}

// agentsUnderBlock returns all agents to which a block applies.
func (x *index) agentsUnderBlock(b *block) *roaring.Bitmap {
	agents := x.selectAgents(*cmp.Or(b.Scope, &api.Selector{All: true}))
	for _, a := range x.assignments {
		if b.followsUndone(a) {
			agents.Or(a.undone)
		}
	}
	for _, s := range b.Released {
		agents.AndNot(x.selectAgents(s))
	}
	return agents
}

// rolloutsWaitingFor returns the sorted IDs of the rollouts that a block holds back on any of the given agents.
func (x *index) rolloutsWaitingFor(b *block, agents *roaring.Bitmap) (ids []string) {
	for _, r := range x.active {
		if !r.row.installsPatchSet() || r.state != api.RolloutRunning {
			continue
		}
		if d := x.installDecisionOf(&r.row); b.holdsBack(d) && roaring.Or(r.unfinishedSet(), r.waiting).Intersects(agents) {
			ids = append(ids, d.rollout)
		}
	}
	// Finished rollouts count too, if they would still send their patch set to one of the agents.
	for _, a := range x.assignments {
		if !a.isPatchSet() || a.row.Stop != nil || !b.holdsBack(a.delivery()) {
			continue
		}
		lacking := roaring.AndNot(x.coveredAgents(a), roaring.FastOr(a.done, a.failed, a.lost))
		for _, r := range x.activeRolloutsOf(a) {
			lacking.AndNot(r.succeeded)
		}
		if lacking.Intersects(agents) {
			ids = append(ids, a.row.Rollout)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// updatesListedBy returns the missing updates that the last scans of the given agents list. The updates are returned as
// shared rows, which are stored once for all agents.
func (x *index) updatesListedBy(agents *roaring.Bitmap) sharedView {
	scans := map[listedUpdates]bool{}
	for it := agents.Iterator(); it.HasNext(); {
		if listed, scanned := x.updates[it.Next()]; scanned {
			scans[listed] = true
		}
	}
	rows := sharedView{}
	for listed := range scans {
		scan := inventoryRow{Patches: []byte(listed.patches.Value())}
		scan.eachUpdateNumber(func(number uint32) {
			if shared := x.shared.values[number]; shared != nil {
				rows[number] = shared
			}
		})
	}
	return rows
}

// missingVersions returns the package versions that the rows list as missing updates. The value is true for a
// security update.
func missingVersions(rows sharedView) map[api.PackageVersion]bool {
	all := map[api.PackageVersion]bool{}
	for _, shared := range rows {
		if shared.patch != nil {
			v := versionOf(&shared.patch.PackageUpdate)
			all[v] = all[v] || shared.patch.Security
		}
	}
	return all
}

// BlockingRollout rebuilds the summary of a rollout from the block of package versions that the rollout caused. This
// works even after the rollout is deleted, because the block remains.
func (m *Machine) BlockingRollout(id string) (api.Rollout, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	b := m.index.blockOfRollout(id)
	if b == nil {
		return api.Rollout{}, false
	}
	return api.Rollout{
		ID: id, Kind: api.KindInstall, Artifact: api.PatchesArtifact, Version: b.Set, Selector: b.Selector,
		State: api.RolloutCancelled, Counts: map[api.State]int{},
	}, true
}

// blockOfRollout returns a block that a rollout has caused, or nil.
func (x *index) blockOfRollout(rolloutID string) *block {
	for _, b := range x.blocks {
		if b.Rollout == rolloutID {
			return b
		}
	}
	return nil
}

// PreviewBlocks returns the blocks of package versions that would affect a new rollout of a patch set. The rollout
// would wait for the blocks in stopping, and override those in passed. Each block lists only the versions that the set
// contains. Both results are nil if the set's contents are not known yet.
func (m *Machine) PreviewBlocks(rolloutID, set string, members *roaring.Bitmap) (stopping, passed []api.PatchBlock) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	x := m.index
	d := delivery{rollout: rolloutID, name: set, set: x.sets[set], decided: m.Applied() + 1}
	if d.set == nil {
		return nil, nil
	}
	for _, b := range x.blocks {
		if _, shares := d.set.blocked[b]; !shares || !x.agentsUnderBlock(b).Intersects(members) {
			continue
		}
		one := m.toAPIBlock(b)
		one.Versions = slices.DeleteFunc(one.Versions, func(v api.PackageVersion) bool { return !d.set.has(v) })
		if d.overridesBlock(b) {
			passed = append(passed, one)
		} else {
			stopping = append(stopping, one)
		}
	}
	return stopping, passed
}
