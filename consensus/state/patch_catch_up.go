package state

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// A machine is late if it enrols or comes back online after a policy's patch day. The policy's next run sees the
// machine's scan, and signs one patch set with all its missing updates: a catch-up. The catch-up replaces the
// policy's sets up to that patch day, each of which would need its own install and reboot. If no run comes, or the
// catch-up fails, the machine installs those sets one by one.

const (
	// runAwaitedFor is how long a late machine waits for the next run of its policy, before it installs the missed patch
	// sets one by one.
	runAwaitedFor = 3 * time.Hour
	// awaitStep groups late machines: those that are noticed within the same period of this length share one deadline.
	awaitStep = 10 * time.Minute
)

// awaitedRun is a group of late machines that wait for the next run of a policy until the same deadline.
type awaitedRun struct {
	Until  time.Time `cbor:"1,keyasint"`
	Agents []byte    `cbor:"2,keyasint"` // bitmap

	agents *roaring.Bitmap
}

// policyName returns the name of the patch policy that approved the assigned patch set. It returns "" if no policy did,
// or if the set's contents are not known.
func (a *assignment) policyName() string {
	if a.set == nil {
		return ""
	}
	return a.set.row.Policy
}

// lastPatchDay returns a policy's last patch day, or nil. That is the assignment (the record of a rollout's version) of
// the policy's latest regular patch set that has succeeded on a machine. A rollout counts only if it is named after its
// set. Other rollouts were created by hand, and may be for other machines. The latest set is the one with the newest
// repository indexes, because the remainder of an earlier set can be rolled out after a later set.
func (x *index) lastPatchDay(policy string) (day *assignment) {
	for _, a := range x.assignments {
		if policy == "" || a.policyName() != policy {
			continue
		}
		regular := !a.set.row.CatchUp && a.row.Rollout == a.row.Version
		proved := regular && a.isInForce() && x.hasSucceededAnywhere(a)
		if proved && (day == nil || a.hasNewerIndexesThan(day)) {
			day = a
		}
	}
	return day
}

// hasNewerIndexesThan reports whether a's patch set was made from newer repository indexes than b's. The contents of
// both sets must be known.
func (a *assignment) hasNewerIndexesThan(b *assignment) bool {
	return a.set.row.Frozen.After(b.set.row.Frozen)
}

// hasSucceededAnywhere reports whether at least one machine has installed the assigned version, and has finished the
// observation period (soak) that follows.
func (x *index) hasSucceededAnywhere(a *assignment) bool {
	r := x.byID[a.row.Rollout]
	return !a.done.IsEmpty() || (r != nil && r.succeeded.GetCardinality() > r.soaking.GetCardinality())
}

// hasTriedSet reports whether a patch set has failed or succeeded on an agent, even if the machine has lost the set's
// updates since.
func (x *index) hasTriedSet(a *assignment, ordinal uint32) bool {
	return a.failed.Contains(ordinal) || a.lost.Contains(ordinal) || x.hasInstalledSet(a, ordinal)
}

// willReachAgent reports whether an agent will get a patch set without further action by an operator, now or in a
// later wave.
func (x *index) willReachAgent(a *assignment, ordinal uint32) bool {
	if a.row.Stop != nil || x.hasTriedSet(a, ordinal) {
		return false
	}
	first := x.byID[a.row.Rollout]
	inLaterWave := first != nil && first.waiting.Contains(ordinal)
	return (inLaterWave || a.appliesTo(ordinal, &x.rows[ordinal].Agent)) && x.firstBlockFor(a.delivery(), ordinal) == nil
}

// missedPatchDay returns the assignment (the record of the rollout's version) of a rollout that an agent has missed. It
// returns nil unless the rollout is a policy's last patch day, that is, installs the policy's latest regular patch set.
// It also returns nil if the miss is already recorded.
func (x *index) missedPatchDay(rolloutID string, ordinal uint32) *assignment {
	day := x.assignmentOf(&rolloutRow{ID: rolloutID})
	if day == nil || day.noted.Contains(ordinal) || day != x.lastPatchDay(day.policyName()) {
		return nil
	}
	r := x.conflictingRollout(ordinal, day)
	onTime := r != nil && !r.offline.Contains(ordinal)
	if onTime || x.hasTriedSet(day, ordinal) || !day.appliesTo(ordinal, &x.rows[ordinal].Agent) {
		return nil
	}
	return day
}

// shouldAwaitCatchUp reports whether a machine that has missed a policy's patch set (day) should wait for one combined
// set, to save an install or a reboot. Waiting helps if the machine has missed several sets. Waiting also helps if the
// machine has no command for day. In that case day was approved without the machine's scan, and may lack some of its
// updates.
func (x *index) shouldAwaitCatchUp(day *assignment, ordinal uint32) bool {
	missed := 0
	for _, a := range x.assignments {
		if a.isOnOrBeforePatchDay(day) && x.willReachAgent(a, ordinal) {
			missed++
		}
	}
	return missed > 1 || x.conflictingRollout(ordinal, day) == nil
}

// isOnOrBeforePatchDay reports whether this assignment is for the same patch set as day, or for an earlier set of the same
// policy. In addition, the assignment must be in force: all its waves have opened, and it is not stopped.
func (a *assignment) isOnOrBeforePatchDay(day *assignment) bool {
	upToDay := a.policyName() == day.policyName() && a.row.Index <= day.row.Index && !a.hasNewerIndexesThan(day)
	return upToDay && a.isInForce()
}

// patchDayOfCatchUp returns the assignment of the regular patch set (the patch day) on which the catch-up set s is
// based. A catch-up set combines the updates that late machines have missed. The result is nil if s is nil or is not a
// catch-up set.
func (x *index) patchDayOfCatchUp(s *patchSet) *assignment {
	if s == nil || !s.row.CatchUp || s.row.Policy == "" {
		return nil
	}
	if day := x.assignmentOf(&rolloutRow{ID: s.row.Base}); day != nil && day.policyName() == s.row.Policy {
		return day
	}
	return nil
}

// haltableAssignment returns the assignment (the record of a rollout's version) that halts if rollout r has too many
// failures, or nil. A catch-up rollout, which installs the updates that late machines have missed, may have no failure
// limit of its own. Its failures then halt the policy's regular patch set on which the catch-up is based.
func (x *index) haltableAssignment(r *rolloutRow) *assignment {
	if day := x.patchDayOfCatchUp(x.patchSetOf(r)); day != nil && !r.Plan.HasFailureLimit() && !day.row.Stop.isAborted() {
		return day
	}
	return x.stoppableAssignment(r)
}

// waitForCatchUp returns a reason to wait if the machine may get a catch-up set instead of this patch set. A catch-up
// set combines all updates that a late machine has missed. Retries do not wait, and neither do commands that have
// begun.
func (x *index) waitForCatchUp(c candidate) api.Wait {
	a := c.assignment
	if r := c.rollout; r != nil {
		if !r.row.installsPatchSet() || r.row.RetryOf != "" || r.begun.Contains(c.ordinal) {
			return api.Wait{}
		}
		a = x.assignmentOf(&r.row)
	}
	if a == nil || a.policyName() == "" || c.undoes {
		return api.Wait{}
	}
	return x.catchUpWait(a, c.ordinal)
}

func (x *index) catchUpWait(a *assignment, ordinal uint32) api.Wait {
	for _, other := range x.assignments {
		if other.policyName() != a.policyName() || other.row.Index < a.row.Index {
			continue
		}
		day := x.patchDayOfCatchUp(other.set)
		replaces := day != nil && other != a && a.isOnOrBeforePatchDay(day)
		if replaces && x.willReachAgent(other, ordinal) {
			return waits.Because(waits.Behind, "behind the catch-up "+other.row.Version+", which replaces this set")
		}
		for _, run := range other.row.Awaited {
			if run.agents.Contains(ordinal) && a.isOnOrBeforePatchDay(other) {
				return waits.Because(waits.CatchUp, "the machine is late, and waits for the next run of policy "+a.policyName()+
					", at most until "+run.Until.UTC().Format("2006-01-02 15:04 MST"))
			}
		}
	}
	return api.Wait{}
}

// cancelMissedSets cancels the commands that a catch-up rollout makes unnecessary. Such a rollout installs one combined
// patch set in place of the sets that its machines have missed. For any other rollout, cancelMissedSets does nothing.
func (t *tx) cancelMissedSets(catchUp *rolloutRow) {
	x := t.machine.index
	day := x.patchDayOfCatchUp(x.patchSetOf(catchUp))
	own := x.byID[catchUp.ID]
	if day == nil || own == nil {
		return
	}
	for _, r := range x.active {
		if a := x.installAssignmentOf(&r.row); a != nil && r != own && a.isOnOrBeforePatchDay(day) {
			t.cancelUnstartedCommands(r, own.unfinishedSet())
		}
	}
}

// markCaughtUp marks the patch sets that a machine has missed as installed, after one combined set (a catch-up) has
// succeeded on the machine. A missed set is not marked if it is blocked, or if it may still update a package that the
// catch-up left out.
func (t *tx) markCaughtUp(r *rolloutRow, ordinal uint32) {
	x := t.machine.index
	catchUp := x.patchSetOf(r)
	day := x.patchDayOfCatchUp(catchUp)
	if day == nil {
		return
	}
	var scan inventoryRow
	t.get(idKey(keyInventory, x.agents[ordinal].id), &scan)
	updates := x.shared.expandInventory(&scan, nil)
	for _, a := range x.assignments {
		if !a.isOnOrBeforePatchDay(day) || x.firstBlockFor(a.delivery(), ordinal) != nil {
			continue
		}
		omitted := withoutExcluded(a.set.versionsOmittedBy(catchUp), x.exclusions.packagesExcludedOn(&x.rows[ordinal].Agent))
		brings := a.set.bringsOneOf(omitted)
		mayLack := scan.At.IsZero() || slices.ContainsFunc(updates, func(u *Patch) bool { return brings(&u.PackageUpdate) })
		if len(omitted) > 0 && mayLack {
			continue
		}
		if !x.hasInstalledSet(a, ordinal) {
			a.skipped.Add(ordinal)
		}
		a.done.Add(ordinal)
		t.putAssignment(a)
	}
}

// versionsOmittedBy returns the versions in s of those packages that the other set does not contain in any version.
func (s *patchSet) versionsOmittedBy(other *patchSet) map[api.PackageVersion]bool {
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

// isPolicyRunOverdue reports whether some machines have waited until their deadline for the next run of a patch policy.
// These machines have missed the assigned patch set, and the run would give them one combined set instead.
func (a *assignment) isPolicyRunOverdue(now time.Time) bool {
	return len(a.row.Awaited) > 0 && !now.Before(a.row.Awaited[0].Until)
}

// endOverdueWaits ends the wait of machines that have missed patch sets, if their policy has not run in time to make
// one combined set. These machines then install the missed sets one by one.
func (t *tx) endOverdueWaits() {
	for _, a := range t.machine.index.assignments {
		for a.isPolicyRunOverdue(t.now) {
			a.row.Awaited = slices.Delete(a.row.Awaited, 0, 1)
			t.putAssignment(a)
		}
	}
}
