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

// policyName returns the name of the policy that approved an assignment's patch set, or "".
func (a *assignment) policyName() string {
	if a.set == nil {
		return ""
	}
	return a.set.row.Policy
}

// lastPatchDay returns the assignment of a policy's latest regular patch set that has succeeded on a machine, or nil.
// Only rollouts that are named after their set count: others were created by hand, and may be for other machines. The
// latest set is the one with the newest repository indexes, because the rest of an earlier set can be rolled out
// after a later one.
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

// hasSucceededAnywhere reports whether at least one machine has installed an assignment's version and finished its
// soak.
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

// missedPatchDay returns the assignment of a rollout if it is a policy's last patch day, the agent has missed it, and
// that is not recorded yet. Otherwise it returns nil.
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

// shouldAwaitCatchUp reports whether a late machine would save an install or a reboot by waiting for one combined
// patch set. That is so if it has missed several sets. It is also so if it has no command for the patch day, because
// that set was approved without it and may not have all its updates.
func (x *index) shouldAwaitCatchUp(day *assignment, ordinal uint32) bool {
	missed := 0
	for _, a := range x.assignments {
		if a.isUpToPatchDay(day) && x.willReachAgent(a, ordinal) {
			missed++
		}
	}
	return missed > 1 || x.conflictingRollout(ordinal, day) == nil
}

// isUpToPatchDay reports whether a is the given patch day or an earlier patch set of the same policy, and applies to
// all machines of its selector.
func (a *assignment) isUpToPatchDay(day *assignment) bool {
	upToDay := a.policyName() == day.policyName() && a.row.Index <= day.row.Index && !a.hasNewerIndexesThan(day)
	return upToDay && a.isInForce()
}

// patchDayOfCatchUp returns the patch day that a catch-up set brings late machines up to. It returns nil if s is nil
// or is not a catch-up.
func (x *index) patchDayOfCatchUp(s *patchSet) *assignment {
	if s == nil || !s.row.CatchUp || s.row.Policy == "" {
		return nil
	}
	if day := x.assignmentOf(&rolloutRow{ID: s.row.Base}); day != nil && day.policyName() == s.row.Policy {
		return day
	}
	return nil
}

// haltableAssignment returns the assignment that halts if a rollout has too many failures, or nil. For a catch-up
// without its own failure limit, that is the patch day which it catches up to.
func (x *index) haltableAssignment(r *rolloutRow) *assignment {
	if day := x.patchDayOfCatchUp(x.patchSetOf(r)); day != nil && r.Plan.MaxFailurePercent == 0 && !day.row.Stop.isAborted() {
		return day
	}
	return x.stoppableAssignment(r)
}

// waitForCatchUp returns a reason to wait if a combined catch-up set may replace this patch set on the machine.
// Retries, and commands that have begun, do not wait.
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
		replaces := day != nil && other != a && a.isUpToPatchDay(day)
		if replaces && x.willReachAgent(other, ordinal) {
			return waits.Because(waits.Behind, "behind the catch-up "+other.row.Version+", which replaces this set")
		}
		for _, run := range other.row.Awaited {
			if run.agents.Contains(ordinal) && a.isUpToPatchDay(other) {
				return waits.Because(waits.CatchUp, "the machine is late, and waits for the next run of policy "+a.policyName()+
					", at most until "+run.Until.UTC().Format("2006-01-02 15:04 MST"))
			}
		}
	}
	return api.Wait{}
}

// cancelMissedSets cancels the commands for missed patch sets on the machines of a catch-up rollout, which replaces
// those sets. It does nothing for other rollouts.
func (t *tx) cancelMissedSets(catchUp *rolloutRow) {
	x := t.machine.index
	day := x.patchDayOfCatchUp(x.patchSetOf(catchUp))
	own := x.byID[catchUp.ID]
	if day == nil || own == nil {
		return
	}
	for _, r := range x.active {
		if a := x.installAssignmentOf(&r.row); a != nil && r != own && a.isUpToPatchDay(day) {
			t.cancelUnstartedCommands(r, own.unfinishedSet())
		}
	}
}

// markCaughtUp marks a machine's missed patch sets as done after a catch-up set has succeeded on it. It skips a set
// that is blocked, or that may still update a package which the catch-up left out.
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
		if !a.isUpToPatchDay(day) || x.firstBlockFor(a.delivery(), ordinal) != nil {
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

// isPolicyRunOverdue reports whether some late machines have reached the deadline of their wait for a policy's run.
func (a *assignment) isPolicyRunOverdue(now time.Time) bool {
	return len(a.row.Awaited) > 0 && !now.Before(a.row.Awaited[0].Until)
}

// endOverdueWaits ends the waits of late machines for a policy's run that has not come in time. These machines then
// install their missed patch sets one by one.
func (t *tx) endOverdueWaits() {
	for _, a := range t.machine.index.assignments {
		for a.isPolicyRunOverdue(t.now) {
			a.row.Awaited = slices.Delete(a.row.Awaited, 0, 1)
			t.putAssignment(a)
		}
	}
}
