package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// Stopping a rollout stops one patch set. A block also keeps that set's suspect package versions from being installed
// by any other set, and remains after the rollout is deleted. Only an operator's signed decision ends a block: a
// resume, or the approval of a set that overrides the block and then installs the versions successfully. This file
// creates and ends blocks.

// block is the stored list of package versions that must not be installed, because a rollout with them was stopped.
// See api.PatchBlock for the fields without a comment.
type block struct {
	Rollout  string               `cbor:"1,keyasint"`
	Decided  uint64               `cbor:"2,keyasint"` // log index of the rollout, which identifies it even if its ID is reused
	Index    uint64               `cbor:"3,keyasint"` // log index of the stop
	Set      string               `cbor:"4,keyasint"`
	Policy   string               `cbor:"5,keyasint,omitempty"`
	Selector api.Selector         `cbor:"6,keyasint"` // the rollout's selector
	Cause    api.BlockCause       `cbor:"7,keyasint"`
	Since    time.Time            `cbor:"8,keyasint"`
	Stop     *stopRow             `cbor:"9,keyasint,omitempty"`  // the pause or the halt, if there was one
	Failed   []uint32             `cbor:"10,keyasint,omitempty"` // the first agents that failed
	Failure  string               `cbor:"11,keyasint,omitempty"` // the failure that the first failed agent reported, or ""
	Versions []api.PackageVersion `cbor:"12,keyasint,omitempty"`
	Unread   bool                 `cbor:"13,keyasint,omitempty"` // the contents of the patch set are not known yet, so Versions is incomplete
	Scope    *api.Selector        `cbor:"14,keyasint,omitempty"`
	Released []api.Selector       `cbor:"15,keyasint,omitempty"`
	Spared   []string             `cbor:"16,keyasint,omitempty"` // patch sets that may override the block of a rollback although they were approved before it
	Rollback *rollbackFacts       `cbor:"17,keyasint,omitempty"` // set only for a rollback

	FirstInstall time.Time `cbor:"18,keyasint,omitzero"`
}

func (b *block) id() string { return fmt.Sprintf("%s@%d", b.Rollout, b.Index) }

// compareBlocks sorts the oldest block first.
func compareBlocks(a, b *block) int {
	return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Rollout, b.Rollout))
}

// addVersions adds package versions to the block, and keeps the list sorted and without duplicates.
func (b *block) addVersions(versions []api.PackageVersion) {
	all := slices.Concat(b.Versions, versions)
	slices.SortFunc(all, func(v, w api.PackageVersion) int {
		return cmp.Or(cmp.Compare(v.Name, w.Name), cmp.Compare(v.Version, w.Version), cmp.Compare(v.Arch, w.Arch))
	})
	all = slices.Compact(all)
	// A longer list could not be decoded. The limit has room for three patch sets of the largest size.
	if len(all) <= maxElements {
		b.Versions = all
	}
}

// matchAgainstBlock records whether the patch set contains a package version that the block forbids. If so, it also
// records whether the set was approved as a fix, and may therefore be installed anyway.
func (s *patchSet) matchAgainstBlock(b *block) {
	delete(s.blocked, b)
	delete(s.corrects, b)
	if i := slices.IndexFunc(b.Versions, s.has); i >= 0 {
		s.blocked[b] = b.Versions[i]
		s.corrects[b] = s.isCorrection(b)
	}
}

func (x *index) loadBlocks(r pebble.Reader) error {
	from, to := kindSpan(keyBlock)
	err := scanRows(r, from, to, func(_, value []byte) (bool, error) {
		b := &block{}
		x.blocks = append(x.blocks, b)
		return true, unmarshal(value, b)
	})
	slices.SortFunc(x.blocks, compareBlocks)
	return err
}

// putBlock writes a new or changed block. It deletes a block that has no versions left.
func (t *tx) putBlock(b *block) {
	if len(b.Versions) == 0 && !b.Unread {
		t.deleteBlock(b)
		return
	}
	x := t.machine.index
	t.put(idKey(keyBlock, b.id()), b)
	if !slices.Contains(x.blocks, b) {
		x.blocks = append(x.blocks, b)
		slices.SortFunc(x.blocks, compareBlocks)
	}
	for _, s := range x.sets {
		s.matchAgainstBlock(b)
	}
}

func (t *tx) deleteBlock(b *block) {
	x := t.machine.index
	t.delete(idKey(keyBlock, b.id()))
	x.blocks = slices.DeleteFunc(x.blocks, func(other *block) bool { return other == b })
	for _, s := range x.sets {
		delete(s.blocked, b)
		delete(s.corrects, b)
	}
}

// blockOf returns the block (a list of forbidden package versions) that was created for scope when the assigned patch
// set was stopped, or nil. It skips blocks that an operator has lifted for some of the machines.
func (x *index) blockOf(a *assignment, scope *api.Selector) *block {
	for _, b := range x.blocks {
		if b.Decided == a.row.Index && len(b.Released) == 0 && equalEncoded(b.Scope, scope) {
			return b
		}
	}
	return nil
}

// findOrCreateBlock returns the block (a list of forbidden package versions) for a stopped patch set, and creates the block if
// needed. index is the log index of the stop. Aborting a halted rollout reuses the block of the halt. So a set that was
// approved between the halt and the abort may still override the block.
func (t *tx) findOrCreateBlock(a *assignment, cause api.BlockCause, scope *api.Selector, index uint64) *block {
	b := t.machine.index.blockOf(a, scope)
	if b == nil {
		b = &block{Rollout: a.row.Rollout, Decided: a.row.Index, Index: index, Set: a.row.Version, Selector: a.row.Selector, Since: t.now, Scope: scope}
	}
	b.Cause = cause
	b.Unread = a.set == nil
	b.Policy = a.set.approvingPolicy(a.row.Rollout, a.row.Version)
	return b
}

// blockStoppedSet forbids installing the suspect package versions of a patch set that an operator has paused, or that
// has halted because of failures. pausedIn limits the block of a pause to some machines; nil means all machines.
func (t *tx) blockStoppedSet(a *assignment, pausedIn *api.Selector) {
	var b *block
	switch stop := a.row.Stop; {
	case !a.isPatchSet() || stop == nil:
		return
	case stop.State == api.RolloutPaused && stop.Halt == nil:
		b = t.findOrCreateBlock(a, api.BlockPaused, pausedIn, stop.Index)
	case stop.isHaltForFailures():
		b = t.findOrCreateBlock(a, api.BlockHalted, a.row.Scope, stop.Index)
	default:
		return
	}
	b.Stop = a.row.Stop
	t.addSuspects(b, a)
	t.putBlock(b)
}

func (s *stopRow) isHaltForFailures() bool {
	return s != nil && s.State == api.RolloutHalted && (s.Halt == nil || s.Halt.Cause != haltUntried)
}

// blockEndedSet blocks the package versions of a patch set that an operator is about to abort, roll back or withdraw.
// If the set was already aborted or rolled back, only a rollback blocks its versions again.
func (t *tx) blockEndedSet(a *assignment, cause api.BlockCause, scope *api.Selector, index uint64) {
	known := (a.row.Stop.isAborted() || a.isFullyRolledBack()) && cause != api.BlockRolledBack
	if !a.isPatchSet() || known {
		return
	}
	if cause == api.BlockRolledBack {
		t.blockRolledBackSet(a, scope, index)
		return
	}
	var spared []*assignment
	halted := a.row.Stop != nil && a.row.Stop.State == api.RolloutHalted
	if cause == api.BlockAborted && halted {
		spared = t.machine.index.setsRolledOutSince(a.row.Stop)
	}
	b := t.findOrCreateBlock(a, cause, scope, index)
	t.addSuspects(b, a, spared...)
	t.putBlock(b)
}

// blockRolledBackSet forbids installing the package versions of a patch set that is rolled back. The block gets the log
// index of the rollback, so a set that overrides an earlier block cannot bring the versions back. Only sets that were
// approved as a fix are exempt; see isCorrection. If the bad set had halted and a fixed set has been rolled out since,
// the versions of the fixed set are not added to the block.
func (t *tx) blockRolledBackSet(a *assignment, scope *api.Selector, index uint64) {
	x := t.machine.index
	var suspects []api.PackageVersion
	var spared []*assignment
	if halt := x.blockOf(a, a.row.Scope); halt != nil && halt.Stop.isHaltForFailures() {
		suspects = t.remainingSuspects(halt, a)
		spared = slices.DeleteFunc(x.setsRolledOutSince(halt.Stop), func(later *assignment) bool { return later.set.hasAllVersions(suspects) })
	}
	stopped := x.firstBlockIndex(a)
	b := t.findOrCreateBlock(a, api.BlockRolledBack, scope, index)
	b.Rollback = &rollbackFacts{Stopped: stopped, Suspects: suspects}
	if b.Index < index {
		t.deleteBlock(b) // the index is part of the row's key, so the old row must go
		b.Index = index
		b.Since = t.now
	}
	b.Spared = nil
	for _, later := range spared {
		b.Spared = append(b.Spared, later.row.Version)
	}
	b.addVersions(suspects)
	t.addSuspects(b, a, spared...)
	t.putBlock(b)
}

// completeBlocks fills in the package versions of the blocks of a patch set, once the set's contents are known.
func (t *tx) completeBlocks(set string) {
	x := t.machine.index
	for _, b := range slices.Clone(x.blocks) {
		if !b.Unread || b.Set != set {
			continue
		}
		b.Unread = false
		b.Policy = x.sets[set].approvingPolicy(b.Rollout, set)
		if a := x.assignmentOf(&rolloutRow{ID: b.Rollout}); a != nil && a.row.Index == b.Decided {
			t.addSuspects(b, a)
		} else {
			b.addVersions(x.sets[set].row.Versions)
		}
		t.putBlock(b)
	}
}

// releaseBlocks lifts the blocks of package versions that a rollout has caused, because an operator resumes the
// rollout. If the operator is limited to some machines (a scope), the blocks are lifted only for those machines. It
// reports whether any block was lifted.
func (t *tx) releaseBlocks(rolloutID string) (found bool) {
	x := t.machine.index
	scope := t.by.Scope
	for _, b := range slices.Clone(x.blocks) {
		if b.Rollout != rolloutID || !x.isInScope(b.Selector, scope) {
			continue
		}
		switch {
		case x.isBlockInScope(b, scope):
			t.deleteBlock(b)
		case slices.ContainsFunc(b.Released, func(s api.Selector) bool { return s.Contains(*scope) }):
			continue
		default:
			b.Released = append(slices.Clip(b.Released), *scope)
			t.putBlock(b)
		}
		found = true
	}
	return found
}

// unblockProvedVersions allows blocked package versions again after rollout r has installed them successfully. It
// changes only the blocks that r was approved to override. r must have finished on its online machines, and must cover
// all machines of the rollout that caused the block.
func (t *tx) unblockProvedVersions(r *activeRollout, p *progressRow) {
	x := t.machine.index
	s := x.patchSetOf(&r.row)
	if s == nil || len(s.blocked) == 0 || r.row.FollowUpOf != "" {
		return
	}
	a := x.installAssignmentOf(&r.row)
	if a == nil || !a.isInForce() || !r.hasFinishedWell(p) {
		return
	}
	proved := map[api.PackageVersion]bool{}
	for i, v := range s.row.Versions {
		proved[v] = proved[v] || p.Proved.Has(i)
	}
	for _, b := range slices.Clone(x.blocks) {
		if _, shares := s.blocked[b]; !shares || !a.delivery().overridesBlock(b) {
			continue
		}
		others := roaring.AndNot(x.selectAgents(b.Selector), x.selectAgents(a.row.Selector))
		if others.IsEmpty() && x.isBlockInScope(b, a.row.Scope) {
			b.Versions = slices.DeleteFunc(b.Versions, func(v api.PackageVersion) bool { return proved[v] })
			t.putBlock(b)
		}
	}
}

// hasFinishedWell reports whether all online machines of the opened waves have finished, without exceeding the plan's
// failure limit. If the plan has no limit, there must be no failure.
func (a *activeRollout) hasFinishedWell(p *progressRow) bool {
	tolerated := a.row.Plan.HasFailureLimit() || p.countFailed() == 0
	through := p.Evidence.Soaking == 0 && a.hasNoWorkingAgents()
	return tolerated && through && a.row.closedAt().IsZero()
}

// isBlockInScope reports whether a block affects only machines in a scope. A nil scope means all machines.
func (x *index) isBlockInScope(b *block, scope *api.Selector) bool {
	return scope == nil || (b.Scope != nil && x.isInScope(*b.Scope, scope))
}
