package state

import (
	"fmt"
	"slices"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// delivery is an operator's decision to install a patch set. It has the facts that decide whether a block holds the
// set back.
type delivery struct {
	rollout string    // ID of the original rollout
	name    string    // name of the patch set
	set     *patchSet // nil until the set's contents are known
	decided uint64    // log index of the first rollout
	retried uint64    // log index of the retry, if it is one
}

func (a *assignment) delivery() delivery {
	return delivery{rollout: a.row.Rollout, name: a.row.Version, set: a.set, decided: a.row.Index}
}

// installDecisionOf returns the operator's decision that led to a rollout of a patch set. A retry, or a follow-up (a rollout
// for machines that missed the set), has the decision of its original rollout.
func (x *index) installDecisionOf(r *rolloutRow) delivery {
	d := delivery{rollout: r.ID, name: r.Version, set: x.patchSetOf(r), decided: r.Index}
	if r.FollowUpOf != "" {
		d.rollout = r.FollowUpOf
		// A node created this follow-up rollout, so its index is not that of an operator's decision. The code below
		// sets the right index, unless the record of the decision (the assignment) has been deleted.
		d.decided = 0
	}
	if a := x.assignmentOf(r); a != nil {
		d = a.delivery()
	}
	if r.RetryOf != "" {
		d.retried = r.Index
	}
	return d
}

// overridesBlock reports whether an operator has chosen to install the patch set in spite of a block.
func (d delivery) overridesBlock(b *block) bool {
	switch {
	case d.name == b.Set:
		return max(d.decided, d.retried) > b.Index
	case d.set == nil:
		return false
	case slices.Contains(b.Spared, d.name), d.set.corrects[b]:
		return true
	case d.set.row.CatchUp && d.set.row.Base == b.Set && d.retried > b.Index:
		return true
	case d.set.row.Published < b.Index:
		return false
	case d.set.row.KnowsBlocks:
		return slices.Contains(d.set.row.Passes, b.id())
	}
	return d.set.approvingPolicy(d.rollout, d.name) == ""
}

// holdsBack reports whether the block keeps a patch set from being installed. It returns false for the rollout that
// caused the block, because that rollout is already paused, halted or aborted.
func (b *block) holdsBack(d delivery) bool {
	if d.set != nil && !b.Unread {
		if _, shares := d.set.blocked[b]; !shares {
			return false
		}
	}
	return d.decided != b.Decided && !d.overridesBlock(b)
}

// blockApplies reports whether a block is for an agent. The block of a rollback is for the machines that have rolled the
// set back, whatever their labels become.
func (x *index) blockApplies(b *block, ordinal uint32) bool {
	agent := &x.rows[ordinal].Agent
	undone := func(a *assignment) bool { return b.followsUndone(a) && a.undone.Contains(ordinal) }
	released := slices.ContainsFunc(b.Released, func(s api.Selector) bool { return s.Matches(agent) })
	return !released && (b.Scope == nil || b.Scope.Matches(agent) || slices.ContainsFunc(x.assignments, undone))
}

// followsUndone reports whether a block applies to the machines that have rolled an assignment back, whatever their labels.
func (b *block) followsUndone(a *assignment) bool {
	return b.Cause == api.BlockRolledBack && a.row.Index == b.Decided
}

// firstBlockFor returns the oldest block that keeps a patch set from being installed on an agent, or nil.
func (x *index) firstBlockFor(d delivery, ordinal uint32) *block {
	for _, b := range x.blocks {
		if b.holdsBack(d) && x.blockApplies(b, ordinal) {
			return b
		}
	}
	return nil
}

// waitIfBlocked returns a reason to wait if the patch set contains a blocked package version. The whole set waits,
// because nodes must not edit a signed set.
func (x *index) waitIfBlocked(c candidate) api.Wait {
	var d delivery
	switch {
	case len(x.blocks) == 0 || c.undoes:
		return api.Wait{}
	case c.rollout != nil && c.rollout.row.installsPatchSet():
		d = x.installDecisionOf(&c.rollout.row)
	case c.rollout == nil && c.assignment.isPatchSet():
		d = c.assignment.delivery()
	default:
		return api.Wait{}
	}
	b := x.firstBlockFor(d, c.ordinal)
	switch {
	case b == nil:
		return api.Wait{}
	case b.Unread || d.set == nil:
		return waits.For(waits.Unread)
	}
	v := d.set.blocked[b]
	return waits.Because(waits.Blocked, fmt.Sprintf("%s %s is blocked, because rollout %s %s", v.Name, v.Version, b.Rollout, b.Cause.Words()))
}
