package state

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// A machine that enrols or returns after a policy's patch day is late. The policy's next run sees its scan, and signs
// one set with all that it lacks: a catch-up. That takes the place of the policy's sets up to the patch day, which
// would each need an install and a restart. If no run comes, or the catch-up fails, these sets add up.

const (
	// runAwaitedFor is how long the sets of a late machine wait for a run of their policy.
	runAwaitedFor = 3 * time.Hour
	// awaitStep is the period whose late machines share one deadline.
	awaitStep = 10 * time.Minute
)

// awaitedRun is the late machines that wait for a run until one time.
type awaitedRun struct {
	Until  time.Time `cbor:"1,keyasint"`
	Agents []byte    `cbor:"2,keyasint"` // bitmap

	agents *roaring.Bitmap
}

// policy returns the policy that the set of an assignment names, or "".
func (a *assignment) policy() string {
	if a.set == nil {
		return ""
	}
	return a.set.row.Policy
}

// patchDay returns the assignment of a policy's last proved patch day, or nil. A policy names its rollout as its set:
// any other is a person's, and may be for other machines. The newest indexes count, because the remainder of one date
// can follow the set of the next.
func (x *index) patchDay(policy string) (day *assignment) {
	for _, a := range x.assignments {
		if policy == "" || a.policy() != policy {
			continue
		}
		regular := !a.set.row.CatchUp && a.row.Rollout == a.row.Version
		proved := regular && a.inForce() && x.hasSucceeded(a)
		if proved && (day == nil || a.frozenAfter(day)) {
			day = a
		}
	}
	return day
}

// frozenAfter reports whether a described set has newer indexes than another.
func (a *assignment) frozenAfter(b *assignment) bool { return a.set.row.Frozen.After(b.set.row.Frozen) }

// hasSucceeded reports whether a machine has the version of an assignment, and is no longer in its soak.
func (x *index) hasSucceeded(a *assignment) bool {
	r := x.byID[a.row.Rollout]
	return !a.done.IsEmpty() || (r != nil && r.succeeded.GetCardinality() > r.soaking.GetCardinality())
}

// hasTriedSet reports whether a set has failed or succeeded on an agent, even if the machine has lost it since.
func (x *index) hasTriedSet(a *assignment, ordinal uint32) bool {
	return a.failed.Contains(ordinal) || a.lost.Contains(ordinal) || x.hasSet(a, ordinal)
}

// isComing reports whether a set will reach an agent without a person's help, now or in a later wave.
func (x *index) isComing(a *assignment, ordinal uint32) bool {
	if a.row.Stop != nil || x.hasTriedSet(a, ordinal) {
		return false
	}
	first := x.byID[a.row.Rollout]
	inLaterWave := first != nil && first.waiting.Contains(ordinal)
	return (inLaterWave || a.covers(ordinal, &x.rows[ordinal].Agent)) && x.blocking(a.delivery(), ordinal) == nil
}

// missedDay returns the assignment of a rollout if that is a patch day which an agent has missed, and that is not
// noted yet. Otherwise it returns nil.
func (x *index) missedDay(rolloutID string, ordinal uint32) *assignment {
	day := x.assignmentOf(&rolloutRow{ID: rolloutID})
	if day == nil || day.noted.Contains(ordinal) || day != x.patchDay(day.policy()) {
		return nil
	}
	r := x.commanded(ordinal, day)
	onTime := r != nil && !r.offline.Contains(ordinal)
	if onTime || x.hasTriedSet(day, ordinal) || !day.covers(ordinal, &x.rows[ordinal].Agent) {
		return nil
	}
	return day
}

// gainsByWaiting reports whether a catch-up would save a late machine an install or a restart. A single set is worth
// a wait only if it was approved without the machine, which may lack more.
func (x *index) gainsByWaiting(day *assignment, ordinal uint32) bool {
	missed := 0
	for _, a := range x.assignments {
		if a.leadsTo(day) && x.isComing(a, ordinal) {
			missed++
		}
	}
	return missed > 1 || x.commanded(ordinal, day) == nil
}

// leadsTo reports whether a set is that of a patch day or an earlier one of its policy, and is for all its machines.
func (a *assignment) leadsTo(day *assignment) bool {
	upToDay := a.policy() == day.policy() && a.row.Index <= day.row.Index && !a.frozenAfter(day)
	return upToDay && a.inForce()
}

// baseOf returns the patch day to which a catch-up brings its machines. It is nil for any other set, also for nil.
func (x *index) baseOf(s *patchSet) *assignment {
	if s == nil || !s.row.CatchUp || s.row.Policy == "" {
		return nil
	}
	if day := x.assignmentOf(&rolloutRow{ID: s.row.Base}); day != nil && day.policy() == s.row.Policy {
		return day
	}
	return nil
}

// judgeOf returns the assignment that the failures of a rollout can halt, or nil. For a catch-up that is its base.
func (x *index) judgeOf(r *rolloutRow) *assignment {
	if day := x.baseOf(x.setOf(r)); day != nil && r.Plan.MaxFailurePercent == 0 && !day.row.Stop.final() {
		return day
	}
	return x.switchOf(r)
}

// waitForCatchUp lets a set wait that a catch-up may replace, unless an operator retries it or the machine has begun.
func (x *index) waitForCatchUp(c candidate) api.Wait {
	a := c.assignment
	if r := c.rollout; r != nil {
		if !r.row.addsUp() || r.row.RetryOf != "" || r.begun.Contains(c.ordinal) {
			return api.Wait{}
		}
		a = x.assignmentOf(&r.row)
	}
	if a == nil || a.policy() == "" || c.undoes {
		return api.Wait{}
	}
	return x.catchUpWait(a, c.ordinal)
}

func (x *index) catchUpWait(a *assignment, ordinal uint32) api.Wait {
	for _, other := range x.assignments {
		if other.policy() != a.policy() || other.row.Index < a.row.Index {
			continue
		}
		day := x.baseOf(other.set)
		replaces := day != nil && other != a && a.leadsTo(day)
		if replaces && x.isComing(other, ordinal) {
			return waits.Because(waits.Behind, "behind the catch-up "+other.row.Version+", which replaces this set")
		}
		for _, run := range other.row.Awaited {
			if run.agents.Contains(ordinal) && a.leadsTo(other) {
				return waits.Because(waits.CatchUp, "the machine is late, and waits for the next run of policy "+a.policy()+
					", at most until "+run.Until.UTC().Format("2006-01-02 15:04 MST"))
			}
		}
	}
	return api.Wait{}
}

// replaceMissed cancels the commands that a rollout replaces, if it is that of a catch-up.
func (t *tx) replaceMissed(catchUp *rolloutRow) {
	x := t.machine.index
	day := x.baseOf(x.setOf(catchUp))
	own := x.byID[catchUp.ID]
	if day == nil || own == nil {
		return
	}
	for _, r := range x.active {
		if a := x.decisionOf(&r.row); a != nil && r != own && a.leadsTo(day) {
			t.dismiss(r, own.unfinishedSet())
		}
	}
}

// caughtUp notes the sets that a machine no longer needs after the success of a rollout, if that is a catch-up.
// A set remains if it is blocked, or may still update a package that the catch-up has left out.
func (t *tx) caughtUp(r *rolloutRow, ordinal uint32) {
	x := t.machine.index
	catchUp := x.setOf(r)
	day := x.baseOf(catchUp)
	if day == nil {
		return
	}
	var scan inventoryRow
	t.get(idKey(keyInventory, x.agents[ordinal].id), &scan)
	updates := x.shared.complete(&scan, nil)
	for _, a := range x.assignments {
		if !a.leadsTo(day) || x.blocking(a.delivery(), ordinal) != nil {
			continue
		}
		omitted := withoutExcluded(a.set.omittedBy(catchUp), x.exclusions.on(&x.rows[ordinal].Agent))
		brings := a.set.bringsOneOf(omitted)
		mayLack := scan.At.IsZero() || slices.ContainsFunc(updates, func(u *Patch) bool { return brings(&u.PackageUpdate) })
		if len(omitted) > 0 && mayLack {
			continue
		}
		if !x.hasSet(a, ordinal) {
			a.skipped.Add(ordinal)
		}
		a.done.Add(ordinal)
		t.putAssignment(a)
	}
}

// omittedBy returns the set's versions of the packages that another set does not have in any version.
func (s *patchSet) omittedBy(other *patchSet) map[api.PackageVersion]bool {
	names := map[[2]string]bool{}
	for _, v := range other.row.Versions {
		names[[2]string{v.Name, v.Arch}] = true
	}
	omitted := map[api.PackageVersion]bool{}
	for _, v := range s.row.Versions {
		if !names[[2]string{v.Name, v.Arch}] {
			omitted[v] = true
		}
	}
	return omitted
}

// awaitedInVain reports whether some late machines have waited long enough for a run.
func (a *assignment) awaitedInVain(now time.Time) bool {
	return len(a.row.Awaited) > 0 && !now.Before(a.row.Awaited[0].Until)
}

// stopAwaitingRuns lets the sets of such machines add up.
func (t *tx) stopAwaitingRuns() {
	for _, a := range t.machine.index.assignments {
		for a.awaitedInVain(t.now) {
			a.row.Awaited = slices.Delete(a.row.Awaited, 0, 1)
			t.putAssignment(a)
		}
	}
}
