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

// The switch of an assignment stops one patch set. Its block stops the suspect versions in all other sets, and
// outlives the assignment and its rollout. Only a signature ends a block: that of a resume, or that of a set which
// passes the block and then proves its versions. This file begins and ends blocks.

// block is the row of a block. See api.PatchBlock for the fields without a comment.
type block struct {
	Rollout  string               `cbor:"1,keyasint"`
	Decided  uint64               `cbor:"2,keyasint"` // log index of the rollout, whose ID can be used again
	Index    uint64               `cbor:"3,keyasint"` // log index of the stop
	Set      string               `cbor:"4,keyasint"`
	Policy   string               `cbor:"5,keyasint,omitempty"`
	Selector api.Selector         `cbor:"6,keyasint"` // of the rollout
	Cause    api.BlockCause       `cbor:"7,keyasint"`
	Since    time.Time            `cbor:"8,keyasint"`
	Stop     *stopRow             `cbor:"9,keyasint,omitempty"`  // the pause or the halt, if there was one
	Failed   []uint32             `cbor:"10,keyasint,omitempty"` // the first agents
	Failure  string               `cbor:"11,keyasint,omitempty"` // as the first has reported it; empty if it has not
	Versions []api.PackageVersion `cbor:"12,keyasint,omitempty"`
	Unread   bool                 `cbor:"13,keyasint,omitempty"` // the set is not described, so Versions is not known
	Scope    *api.Selector        `cbor:"14,keyasint,omitempty"`
	Released []api.Selector       `cbor:"15,keyasint,omitempty"`
	Spared   []string             `cbor:"16,keyasint,omitempty"` // the sets that pass a rollback although they are older
	Rollback *rollbackFacts       `cbor:"17,keyasint,omitempty"` // nil for other causes, and below levelEitherOrder
}

func (b *block) id() string { return fmt.Sprintf("%s@%d", b.Rollout, b.Index) }

// compareBlocks sorts the oldest block first.
func compareBlocks(a, b *block) int {
	return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Rollout, b.Rollout))
}

// add blocks more versions.
func (b *block) add(versions []api.PackageVersion) {
	all := slices.Concat(b.Versions, versions)
	slices.SortFunc(all, func(v, w api.PackageVersion) int {
		return cmp.Or(cmp.Compare(v.Name, w.Name), cmp.Compare(v.Version, w.Version), cmp.Compare(v.Arch, w.Arch))
	})
	all = slices.Compact(all)
	if len(all) <= maxElements { // no longer list can be decoded, and it has room for three of the largest sets
		b.Versions = all
	}
}

// compare notes whether the set has a version of a block.
func (s *patchSet) compare(b *block) {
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

// putBlock writes a new or changed block, or deletes one without versions.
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
		s.compare(b)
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

// blockOf returns the block that an assignment has for a whole scope, or nil.
func (x *index) blockOf(a *assignment, scope *api.Selector) *block {
	for _, b := range x.blocks {
		if b.Decided == a.row.Index && len(b.Released) == 0 && equal(b.Scope, scope) {
			return b
		}
	}
	return nil
}

// beginBlock returns the block for a stop at a log index. The abort of a halted rollout continues the block of the
// halt, so that a set which an operator has approved in between still passes.
func (t *tx) beginBlock(a *assignment, cause api.BlockCause, scope *api.Selector, index uint64) *block {
	b := t.machine.index.blockOf(a, scope)
	if b == nil {
		b = &block{Rollout: a.row.Rollout, Decided: a.row.Index, Index: index, Set: a.row.Version, Selector: a.row.Selector, Since: t.now, Scope: scope}
	}
	b.Cause = cause
	b.Unread = a.set == nil
	b.Policy = a.set.approver(a.row.Rollout, a.row.Version)
	return b
}

// blockStopped blocks the suspects of a set that is paused, or has halted for failures.
func (t *tx) blockStopped(a *assignment, pausedIn *api.Selector) {
	var b *block
	switch stop := a.row.Stop; {
	case !a.addsUp() || stop == nil:
		return
	case stop.State == api.RolloutPaused && stop.Halt == nil:
		b = t.beginBlock(a, api.BlockPaused, pausedIn, stop.Index)
	case stop.forFailures():
		b = t.beginBlock(a, api.BlockHalted, a.row.Scope, stop.Index)
	default:
		return
	}
	b.Stop = a.row.Stop
	t.findSuspects(b, a)
	t.putBlock(b)
}

func (s *stopRow) forFailures() bool {
	return s != nil && s.State == api.RolloutHalted && (s.Halt == nil || s.Halt.Cause != haltUntried)
}

// blockEnded blocks the versions of a set that an operator is about to abort, roll back or withdraw. Only a rollback
// is news after one of these, so the withdrawal of an old set blocks nothing.
func (t *tx) blockEnded(a *assignment, cause api.BlockCause, scope *api.Selector, index uint64) {
	known := (a.row.Stop.final() || a.rolledBack()) && cause != api.BlockRolledBack
	if !t.uses(LevelBlocks) || !a.addsUp() || known {
		return
	}
	if cause == api.BlockRolledBack {
		t.blockRolledBack(a, scope, index)
		return
	}
	var spared []*assignment
	halted := t.uses(levelEitherOrder) && a.row.Stop != nil && a.row.Stop.State == api.RolloutHalted
	if cause == api.BlockAborted && (a.row.Stop.forFailures() || halted) {
		spared = t.machine.index.sentSince(a.row.Stop)
	}
	b := t.beginBlock(a, cause, scope, index)
	t.findSuspects(b, a, spared...)
	t.putBlock(b)
}

// blockRolledBack makes a rollback a stop of its own, so that no earlier pass brings back what it undoes. It spares only
// corrections; see isCorrection. Those that have gone out since a halt also keep their versions out of the block.
func (t *tx) blockRolledBack(a *assignment, scope *api.Selector, index uint64) {
	x := t.machine.index
	var suspects []api.PackageVersion
	var spared []*assignment
	if halt := x.blockOf(a, a.row.Scope); halt != nil && halt.Stop.forFailures() {
		suspects = t.remainingSuspects(halt, a)
		spared = slices.DeleteFunc(x.sentSince(halt.Stop), func(later *assignment) bool { return later.set.hasAll(suspects) })
	}
	stopped := x.firstStop(a)
	b := t.beginBlock(a, api.BlockRolledBack, scope, index)
	if t.uses(levelEitherOrder) {
		b.Rollback = &rollbackFacts{Stopped: stopped, Suspects: suspects}
	}
	if b.Index < index {
		t.deleteBlock(b) // its key changes
		b.Index = index
		b.Since = t.now
	}
	b.Spared = nil
	for _, later := range spared {
		b.Spared = append(b.Spared, later.row.Version)
	}
	b.add(suspects)
	t.findSuspects(b, a, spared...)
	t.putBlock(b)
}

// completeBlocks gives the blocks of a set their versions, once it is described.
func (t *tx) completeBlocks(set string) {
	x := t.machine.index
	for _, b := range slices.Clone(x.blocks) {
		if !b.Unread || b.Set != set {
			continue
		}
		b.Unread = false
		b.Policy = x.sets[set].approver(b.Rollout, set)
		if a := x.assignmentOf(&rolloutRow{ID: b.Rollout}); a != nil && a.row.Index == b.Decided {
			t.findSuspects(b, a)
		} else {
			b.add(x.sets[set].row.Versions)
		}
		t.putBlock(b)
	}
}

// releaseBlocks ends the blocks of a rollout within the scope of the operator who resumes it. It reports whether
// there were any.
func (t *tx) releaseBlocks(rolloutID string) (found bool) {
	x := t.machine.index
	scope := t.by.Scope
	for _, b := range slices.Clone(x.blocks) {
		if b.Rollout != rolloutID || !x.inside(b.Selector, scope) {
			continue
		}
		switch {
		case x.liesInside(b, scope):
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

// releaseProved takes the versions that a rollout has proved out of the blocks that it passes, once it is through
// with all online machines of the stopped rollout.
func (t *tx) releaseProved(r *activeRollout, p *progressRow) {
	x := t.machine.index
	s := x.setOf(&r.row)
	if s == nil || len(s.blocked) == 0 || r.row.FollowUpOf != "" {
		return
	}
	a := x.decisionOf(&r.row)
	if a == nil || !a.inForce() || !r.wentWell(p) {
		return
	}
	proved := map[api.PackageVersion]bool{}
	for i, v := range s.row.Versions {
		proved[v] = proved[v] || p.Proved.Has(i)
	}
	for _, b := range slices.Clone(x.blocks) {
		if _, shares := s.blocked[b]; !shares || !a.delivery().passes(b) {
			continue
		}
		others := roaring.AndNot(x.selected(b.Selector), x.selected(a.row.Selector))
		if others.IsEmpty() && x.liesInside(b, a.row.Scope) {
			b.Versions = slices.DeleteFunc(b.Versions, func(v api.PackageVersion) bool { return proved[v] })
			t.putBlock(b)
		}
	}
}

// wentWell reports whether the released machines that are online have finished, within the plan's limit of failures.
// Without a limit nothing has judged the failures, so there must be none.
func (a *activeRollout) wentWell(p *progressRow) bool {
	tolerated := a.row.Plan.MaxFailurePercent > 0 || p.bad() == 0
	through := p.Evidence.Soaking == 0 && a.nobodyWorks()
	return tolerated && through && a.row.closedAt().IsZero()
}

// liesInside reports whether a block holds for no machine outside of a scope, which is nil for all.
func (x *index) liesInside(b *block, scope *api.Selector) bool {
	return scope == nil || (b.Scope != nil && x.inside(*b.Scope, scope))
}
