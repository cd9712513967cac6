package state

import (
	"cmp"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// Blocks returns the blocks that hold for some of the selected agents, or with nil all blocks. The oldest comes first.
func (m *Machine) Blocks(among *api.Selector) []api.PatchBlock {
	m.mu.RLock()
	defer m.mu.RUnlock()
	x := m.index
	all := []api.PatchBlock{}
	if len(x.blocks) == 0 {
		return all
	}
	anywhere := missingIn(x.shared.values)
	for _, b := range x.blocks {
		agents := x.heldBy(b)
		if among != nil {
			agents.And(x.selected(*among))
			if agents.IsEmpty() {
				continue
			}
		}
		one := x.publicBlock(b)
		one.Waiting = x.waitingFor(b, agents)
		missing := anywhere
		if !agents.Equals(x.all) {
			missing = missingIn(x.listedBy(agents))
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

func (x *index) publicBlock(b *block) api.PatchBlock {
	out := api.PatchBlock{
		ID: b.id(), Rollout: b.Rollout, Set: b.Set, Policy: b.Policy, Cause: b.Cause, Since: b.Since,
		Versions: append([]api.PackageVersion{}, b.Versions...), Scope: b.Scope, Released: slices.Clone(b.Released),
		AwaitsFix: x.awaitsFix(b),
	}
	out.Advice = waits.BlockAdvice(&out)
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

// awaitsFix reports whether the rollout of a block has ended, and the bad package is known: the block has no other, or
// a later set of the same approver has passed the block.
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

// heldBy returns all agents for which holdsFor returns true.
func (x *index) heldBy(b *block) *roaring.Bitmap {
	agents := x.selected(*cmp.Or(b.Scope, &api.Selector{All: true}))
	for _, s := range b.Released {
		agents.AndNot(x.selected(s))
	}
	return agents
}

// waitingFor returns the rollouts that a block keeps from some of the agents, sorted.
func (x *index) waitingFor(b *block, agents *roaring.Bitmap) (ids []string) {
	for _, r := range x.active {
		if !r.row.addsUp() || r.state != api.RolloutRunning {
			continue
		}
		if d := x.deliveryOf(&r.row); b.stops(d) && roaring.Or(r.unfinishedSet(), r.waiting).Intersects(agents) {
			ids = append(ids, d.rollout)
		}
	}
	for _, a := range x.assignments { // for the machines that would get a follow-up
		if !a.addsUp() || a.row.Stop != nil || !b.stops(a.delivery()) {
			continue
		}
		lacking := roaring.AndNot(x.covered(a), roaring.FastOr(a.done, a.failed, a.lost))
		for _, r := range x.batches(a) {
			lacking.AndNot(r.succeeded)
		}
		if lacking.Intersects(agents) {
			ids = append(ids, a.row.Rollout)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// listedBy returns the shared updates in the scans of some agents.
func (x *index) listedBy(agents *roaring.Bitmap) sharedView {
	scans := map[listedUpdates]bool{}
	for it := agents.Iterator(); it.HasNext(); {
		if listed, scanned := x.updates[it.Next()]; scanned {
			scans[listed] = true
		}
	}
	rows := sharedView{}
	for listed := range scans {
		scan := inventoryRow{Patches: []byte(listed.patches.Value())}
		scan.patches(func(number uint32) {
			if shared := x.shared.values[number]; shared != nil {
				rows[number] = shared
			}
		})
	}
	return rows
}

// missingIn returns the versions that shared rows list as updates, and for each whether it is a security update.
func missingIn(rows sharedView) map[api.PackageVersion]bool {
	all := map[api.PackageVersion]bool{}
	for _, shared := range rows {
		if shared.patch != nil {
			v := versionOf(&shared.patch.PackageUpdate)
			all[v] = all[v] || shared.patch.Security
		}
	}
	return all
}

// BlockingRollout returns what a block still knows of its rollout, which it outlives.
func (m *Machine) BlockingRollout(id string) (api.Rollout, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	b := m.index.blockNamed(id)
	if b == nil {
		return api.Rollout{}, false
	}
	return api.Rollout{
		ID: id, Kind: api.KindInstall, Artifact: api.PatchesArtifact, Version: b.Set, Selector: b.Selector,
		State: api.RolloutCancelled, Counts: map[api.State]int{},
	}, true
}

// blockNamed returns a block of a rollout, or nil.
func (x *index) blockNamed(rolloutID string) *block {
	for _, b := range x.blocks {
		if b.Rollout == rolloutID {
			return b
		}
	}
	return nil
}

// BlocksAhead returns the blocks with versions of a described set that a new rollout to some agents would wait
// for, and those that it would pass. Their Versions are those of the set.
func (m *Machine) BlocksAhead(rolloutID, set string, members *roaring.Bitmap) (stopping, passed []api.PatchBlock) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	x := m.index
	d := delivery{rollout: rolloutID, name: set, set: x.sets[set], decided: m.Applied() + 1}
	if d.set == nil {
		return nil, nil
	}
	for _, b := range x.blocks {
		if _, shares := d.set.blocked[b]; !shares || !x.heldBy(b).Intersects(members) {
			continue
		}
		one := x.publicBlock(b)
		one.Versions = slices.DeleteFunc(one.Versions, func(v api.PackageVersion) bool { return !d.set.has(v) })
		if d.passes(b) {
			passed = append(passed, one)
		} else {
			stopping = append(stopping, one)
		}
	}
	return stopping, passed
}
