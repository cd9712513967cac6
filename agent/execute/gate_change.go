package execute

import (
	"context"
	"fmt"
	"slices"
	"time"

	"redflag/agent/host/soak"
	"redflag/agent/host/workloads"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/wire/waits"
)

// beforeChange must precede each step that changes the machine: an install, a module's run or a reboot. It checks that neither
// the maintenance windows nor the machine's owner forbid the step, tells the nodes, and runs the owner's hooks. After a nil
// result the step may begin, and the command can no longer be cancelled. errPostponed means that the command has to wait. The
// rollback of a failed install does not call this function.
func (e *Executor) beforeChange(ctx context.Context, t *task, step api.Phase) error {
	first := !t.Irreversible()
	if step == api.PhaseRebooting {
		if err := e.reasonToSkipReboot(t); err != nil {
			return err
		}
		if err := e.deferReboot(t, e.comeback().Fatal()); err != nil { // no window and no hook can change this
			return err
		}
	}
	if err := e.claimMachine(t); err != nil {
		return err
	}
	if !e.reportStepToNodes(ctx, t, api.Change{Phase: step, Asks: first}) {
		return e.postponeChange(t)
	}
	if e.plannedWithOtherExclusions(t) { // the nodes' answer may have changed the excluded packages
		return e.postponeChange(t)
	}
	if first && (t.cmd.Soaks || t.terms.Turn) { // a machine that breaks keeps its turn until all this runs again
		t.Soak = soak.Begin(e.runningWorkloads(ctx, t)) // saved to the journal with the step
	}
	e.awaitScansAndChecks()
	if err := e.runBeforeHooks(ctx, t); err != nil {
		return err
	}
	if step == api.PhaseRebooting {
		if err := e.decideReboot(ctx, t); err != nil { // after the hooks, which may stop services
			return err
		}
	}
	if err := e.claimMachine(t); err != nil { // check again, because the steps above take time
		return err
	}
	if e.plannedWithOtherExclusions(t) {
		return e.postponeChange(t)
	}
	if held := e.takeLocks(t); held && !e.overridesHolds(t) {
		return e.postponeChange(t)
	}
	e.recordContainers(ctx, t, step)
	t.BeganEarly = step != api.PhaseRebooting && (e.beginsAtOnce(t) || e.ignoresWindows(t)) && !e.windowOpen(t) // saved to the journal with the step
	e.mu.Lock()
	defer e.mu.Unlock()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	e.cancelKernelRollbacks(t)
	t.applyEvent(changeBegins)
	return nil
}

// runningWorkloads returns the services and containers that were running before a task's next step. It normally uses the record
// from before the install. If the reboot has had to wait, that record may be outdated, so the function inspects the machine
// again.
func (e *Executor) runningWorkloads(ctx context.Context, t *task) *workloads.Record {
	if recorded := e.patches.WorkloadsBefore(t.Install); recorded != nil && !t.rebootWaits {
		return recorded
	}
	return workloads.Take(ctx, e.system)
}

// takeLocks takes the locks that keep the machine's applications from starting new work, until freeLocks or the end of the
// attempt. It reports whether an application or a person currently blocks changes to the machine.
func (e *Executor) takeLocks(t *task) (held bool) {
	t.hasLocks = true
	return len(e.holds.Take()) > 0
}

// freeLocks releases the applications' locks, if the task has taken them.
func (e *Executor) freeLocks(t *task) {
	if t.hasLocks {
		t.hasLocks = false
		e.holds.Free()
	}
}

const errNoReboot = install.StayUpError("its agent runs without --allow-reboot")

// errWindowClosed keeps a rollback that has begun outside of its window, and has failed, from rebooting to undo itself.
const errWindowClosed = install.StayUpError("its maintenance window is closed")

// reasonToSkipReboot returns why a task must not reboot the machine, or nil. Reboot commands and patch sets need the owner's
// permission. A patch set also gives up a waiting reboot if a rollback or an urgent set arrives, or if its rollout ends.
func (e *Executor) reasonToSkipReboot(t *task) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	patches := t.payload == api.InstallPatches && t.hasRight(uncancellable)
	switch {
	case !e.allowReboot && (patches || t.cmd.Kind == api.KindReboot):
		return errNoReboot
	case !patches || !t.rebootWaits:
	case slices.ContainsFunc(e.tasks, func(o *task) bool { return o.behind == t && o.isUrgent() && sameFiles(o, t) }):
		return install.StayUpError("a rollback or an urgent patch set came while the reboot was waiting")
	case !t.terms.End.IsZero() && time.Now().After(t.terms.End):
		return install.StayUpError("the rollout ended while the reboot was waiting")
	}
	return nil
}

// claimMachine gives a task the exclusive right to change the machine. It returns errPostponed if changes are not allowed now, or if
// another task has that right.
func (e *Executor) claimMachine(t *task) error {
	open := e.whyChangeWaits(t) == nil
	e.update(func() {
		open = open && (t.hasRight(useOfMachine) || e.changingTask(t) == nil)
		if open {
			t.applyEvent(machineTaken)
		}
	})
	if !open {
		return e.postponeChange(t)
	}
	return nil
}

// postponeChange ends a task's attempt because its change has to wait, and returns errPostponed.
func (e *Executor) postponeChange(t *task) error {
	t.ready = !t.lacksParts
	t.rebootWaits = t.Irreversible()
	return e.endAttempt(t, needsChange)
}

// whyChangeWaits returns why a task must not change the machine now, or nil. It checks the maintenance windows, the machine's
// condition, and the holds (requests of people or applications to postpone changes).
func (e *Executor) whyChangeWaits(t *task) *wait {
	now := time.Now()
	calendar := e.calendar(t)
	if e.beginsAtOnce(t) {
		calendar.IgnoreWindows(nextMinute(now))
	}
	if why := calendar.Closed(now); why.Code != "" && !e.ignoresWindows(t) {
		return &wait{Wait: why, until: nextMinute(now)}
	}
	if why := e.readinessWait(t); why.Code != "" {
		return &wait{Wait: why, until: now.Add(recheckPause)}
	}
	if all := e.holds.Current(); len(all) > 0 && !e.overridesHolds(t) {
		return &wait{Wait: e.holdWaitReason(t, all[0]), until: now.Add(recheckPause)}
	}
	return nil
}

// beginsAtOnce reports whether a task is a rollback that may begin outside of the windows of the settings. Once it has begun,
// they count again, so that its reboot waits for them.
func (e *Executor) beginsAtOnce(t *task) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return t.terms.AtOnce && t.cmd.Kind == api.KindRollback && !t.hasRight(uncancellable)
}

// calendarWait returns why a maintenance window or a freeze (a period without changes) forbids a task's change now. The
// result's Code is empty if the change is allowed.
func (e *Executor) calendarWait(t *task) api.Wait { return e.calendar(t).Closed(time.Now()) }

// holdWaitReason returns the reason to show for a task that waits for the hold h, which is a local request to postpone changes. If
// the rollout asks to override holds but the machine's owner forbids that, the reason says so.
func (e *Executor) holdWaitReason(t *task, h fmt.Stringer) api.Wait {
	if e.noOverrideHolds && !t.terms.HoldsEnd.IsZero() {
		return waits.Because(waits.Hold, "held by "+h.String()+"; the machine's owner allows no override")
	}
	return waits.Because(waits.Hold, "held by "+h.String())
}

// overridesHolds reports whether a task may change the machine even though a person, an application or a hook asks it to wait.
func (e *Executor) overridesHolds(t *task) bool {
	return !e.noOverrideHolds && !t.terms.HoldsEnd.IsZero() && !time.Now().Before(t.terms.HoldsEnd)
}

// calendar returns the times at which a task may change the machine. It combines the maintenance windows of the rollout, the
// settings and the machine with the freezes (periods without changes). Parse errors are ignored, because nodes only send window
// syntax that this agent knows.
func (e *Executor) calendar(t *task) *waits.Calendar {
	ofRollout, _ := api.ParseWindows(t.cmd.Windows)
	machine := api.Machine{Zone: e.zone(), Windows: api.FormatWindows(e.windows)}
	return waits.NewCalendar(t.cmd.Kind, t.terms.Urgent, ofRollout, e.settings(), machine).IgnoreWindows(t.terms.IgnoreWindowsUntil)
}

// readinessWait returns why the machine's condition forbids a task's change now. Either the machine fails a requirement of
// the rollout (a gate), such as free disk space, or another program holds the package manager's lock. The requirements for load
// and disk space are skipped once the command itself affects them.
func (e *Executor) readinessWait(t *task) api.Wait {
	e.mu.Lock()
	payload := t.payload
	working := t.hasRight(useOfMachine)
	begun := t.hasRight(uncancellable)
	e.mu.Unlock()
	r := e.measuredReadiness()
	gates := t.terms.Gates
	gates.Unmetered = false
	if working {
		gates.LoadPercent = 0
	}
	if working || begun {
		gates.DiskFree = 0
	}
	needsLock := payload == api.InstallDeb || payload == api.InstallPatches || t.cmd.Kind == api.KindReboot || begun
	gates.PackageLock = gates.PackageLock || (needsLock && r.PackageLock != nil)
	return waits.AtGates(gates, r, 0)
}

// measuredReadiness returns the machine's readiness for changes. It clears the parts that are checked elsewhere: maintenance
// windows, the owner's requests to postpone changes, and a full or read-only disk.
func (e *Executor) measuredReadiness() *api.Readiness {
	var r api.Readiness
	if got := e.readiness(); got != nil {
		r = *got
	}
	r.Blocked = nil
	r.Degraded = ""
	return &r
}

// zone returns the machine's time zone, or "" if it is not known.
func (e *Executor) zone() string {
	here, _ := e.machine() // an error concerns only the labels
	return here.Zone
}
