package state

import (
	"fmt"
	"slices"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// delivery is an operator's decision to install a patch set, as a block judges it.
type delivery struct {
	rollout string    // the first one
	name    string    // of the set
	set     *patchSet // nil until it is described
	decided uint64    // log index of the first rollout
	retried uint64    // log index of the retry, if it is one
}

func (a *assignment) delivery() delivery {
	return delivery{rollout: a.row.Rollout, name: a.row.Version, set: a.set, decided: a.row.Index}
}

// deliveryOf returns the delivery of a rollout that installs a patch set.
func (x *index) deliveryOf(r *rolloutRow) delivery {
	d := delivery{rollout: r.ID, name: r.Version, set: x.setOf(r), decided: r.Index}
	if r.FollowUpOf != "" {
		d.rollout = r.FollowUpOf
		d.decided = 0 // a node has created it, and its assignment may be gone
	}
	if a := x.assignmentOf(r); a != nil {
		d = a.delivery()
	}
	if r.RetryOf != "" {
		d.retried = r.Index
	}
	return d
}

// passes reports whether an operator has decided on the delivery in spite of a block.
func (d delivery) passes(b *block) bool {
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
	return d.set.approver(d.rollout, d.name) == ""
}

// stops reports whether the block keeps a delivery from the machines for which it holds. The block's own assignment
// has its switch for that.
func (b *block) stops(d delivery) bool {
	if d.set != nil && !b.Unread {
		if _, shares := d.set.blocked[b]; !shares {
			return false
		}
	}
	return d.decided != b.Decided && !d.passes(b)
}

func (b *block) holdsFor(agent *api.Agent) bool {
	released := slices.ContainsFunc(b.Released, func(s api.Selector) bool { return s.Matches(agent) })
	return !released && (b.Scope == nil || b.Scope.Matches(agent))
}

// blocking returns the oldest block that keeps a delivery from an agent, or nil.
func (x *index) blocking(d delivery, ordinal uint32) *block {
	for _, b := range x.blocks {
		if b.stops(d) && b.holdsFor(&x.rows[ordinal].Agent) {
			return b
		}
	}
	return nil
}

// waitIfBlocked lets a set with a blocked version wait whole, because nodes must not edit sets.
func (x *index) waitIfBlocked(c candidate) api.Wait {
	var d delivery
	switch {
	case len(x.blocks) == 0 || c.undoes:
		return api.Wait{}
	case c.rollout != nil && c.rollout.row.addsUp():
		d = x.deliveryOf(&c.rollout.row)
	case c.rollout == nil && c.assignment.addsUp():
		d = c.assignment.delivery()
	default:
		return api.Wait{}
	}
	b := x.blocking(d, c.ordinal)
	switch {
	case b == nil:
		return api.Wait{}
	case b.Unread || d.set == nil:
		return waits.For(waits.Unread)
	}
	v := d.set.blocked[b]
	return waits.Because(waits.Blocked, fmt.Sprintf("%s %s is blocked, because rollout %s %s", v.Name, v.Version, b.Rollout, b.Cause.Words()))
}
