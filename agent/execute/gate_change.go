package execute

import (
	"context"
	"fmt"
	"slices"
	"time"

	"redflag/agent/install"
	"redflag/agent/soak"
	"redflag/api"
	"redflag/internal/waits"
)

// beforeChange is the one way to a step that changes the machine: an install, a module's run or a restart. It
// returns nil if the step may follow at once, and the command can then no longer be cancelled. It returns errLater
// if the command has to wait. Undoing a failed install does not come here.
func (e *Executor) beforeChange(ctx context.Context, t *task, step api.Phase) error {
	first := !t.Irreversible()
	if step == api.PhaseRebooting {
		if err := e.stayUp(t); err != nil {
			return err
		}
	}
	if err := e.takeMachine(t); err != nil {
		return err
	}
	if !e.announce(ctx, t, api.Change{Phase: step, Asks: first}) {
		return e.changeLater(t)
	}
	if first && t.cmd.Soaks {
		t.Soak = soak.Begin(e.workingBefore(ctx, t)) // the step journals it
	}
	e.awaitStill()
	if err := e.beforeHooks(ctx, t); err != nil {
		return err
	}
	if err := e.takeMachine(t); err != nil { // the answer, a scan and the hooks have taken time
		return err
	}
	if e.plannedWithOtherExclusions(t) {
		return e.changeLater(t)
	}
	if held := e.takeLocks(t); held && !e.overridesHolds(t) {
		return e.changeLater(t)
	}
	if step == api.PhaseRebooting {
		e.noteNotEnabled(ctx, t)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	e.supersedeRepairs(t)
	t.on(changeBegins)
	return nil
}

// takeLocks keeps the machine's applications from beginning their work until freeLocks, at the latest until the
// attempt ends. It reports whether something holds the machine.
func (e *Executor) takeLocks(t *task) (held bool) {
	t.hasLocks = true
	return len(e.holds.Take()) > 0
}

func (e *Executor) freeLocks(t *task) {
	if t.hasLocks {
		t.hasLocks = false
		e.holds.Free()
	}
}

const errNoReboot = install.StayUpError("its agent runs without --allow-reboot")

// stayUp returns why a task leaves its restart out, or nil. Only reboot commands and patch sets need the owner's
// permission. A patch set works without its restart, so it also gives that up to let a rollback or an urgent set pass.
func (e *Executor) stayUp(t *task) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	patches := t.payload == api.InstallPatches && t.has(noReturn)
	switch {
	case !e.allowReboot && (patches || t.cmd.Kind == api.KindReboot):
		return errNoReboot
	case !patches || !t.restartWaits:
	case slices.ContainsFunc(e.tasks, func(o *task) bool { return o.behind == t && o.hurries() && sameFiles(o, t) }):
		return install.StayUpError("a rollback or an urgent patch set came while the reboot was waiting")
	case !t.terms.End.IsZero() && time.Now().After(t.terms.End):
		return install.StayUpError("the rollout ended while the reboot was waiting")
	}
	return nil
}

// takeMachine gives a task the machine if the gate is open and no other task has it. Otherwise it returns errLater.
func (e *Executor) takeMachine(t *task) error {
	open := e.changeGate(t) == nil
	e.update(func() {
		open = open && (t.has(useOfMachine) || e.changer(t) == nil)
		if open {
			t.on(machineTaken)
		}
	})
	if !open {
		return e.changeLater(t)
	}
	return nil
}

func (e *Executor) changeLater(t *task) error {
	t.ready, t.restartWaits = !t.lacksParts, t.Irreversible()
	return e.later(t, needsChange)
}

// changeGate returns why a task must not change the machine now, or nil.
func (e *Executor) changeGate(t *task) *wait {
	now := time.Now()
	if why := e.closedByCalendar(t); why.Code != "" && !e.skipsCalendar(t) {
		return &wait{Wait: why, until: nextMinute(now)}
	}
	if why := e.closedByReadiness(t); why.Code != "" {
		return &wait{Wait: why, until: now.Add(lookPause)}
	}
	if all := e.holds.Current(); len(all) > 0 && !e.overridesHolds(t) {
		return &wait{Wait: e.heldBy(t, all[0]), until: now.Add(lookPause)}
	}
	return nil
}

func (e *Executor) closedByCalendar(t *task) api.Wait { return e.calendar(t).Closed(time.Now()) }

// heldBy says who holds a task back, and why a rollout that would override that does not.
func (e *Executor) heldBy(t *task, h fmt.Stringer) api.Wait {
	if e.noOverrideHolds && !t.terms.HoldsEnd.IsZero() {
		return waits.Because(waits.Hold, "held by "+h.String()+"; the machine's owner allows no override")
	}
	return waits.Because(waits.Hold, "held by "+h.String())
}

// overridesHolds reports whether a task goes ahead although the machine is held, or a hook says "not now".
func (e *Executor) overridesHolds(t *task) bool {
	return !e.noOverrideHolds && !t.terms.HoldsEnd.IsZero() && !time.Now().Before(t.terms.HoldsEnd)
}

// calendar returns the windows of the rollout, of the settings and of the machine, and the freezes. Nodes send only
// forms that the agent's protocol has.
func (e *Executor) calendar(t *task) *waits.Calendar {
	ofRollout, _ := api.ParseWindows(t.cmd.Windows)
	machine := api.Machine{Zone: e.zone(), Windows: api.FormatWindows(e.windows)}
	return waits.NewCalendar(t.cmd.Kind, t.terms.Urgent, ofRollout, e.settings(), machine).IgnoreWindows(t.terms.IgnoreWindowsUntil)
}

// closedByReadiness checks the gates of the rollout, and the package manager's lock for a change that needs it
// or would interrupt its holder. The load and the disk space that the command itself causes do not count.
func (e *Executor) closedByReadiness(t *task) api.Wait {
	e.mu.Lock()
	payload := t.payload
	working := t.has(useOfMachine)
	begun := t.has(noReturn)
	e.mu.Unlock()
	r, gates := e.measured(), t.terms.Gates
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

// measured returns the machine's readiness without what has a check of its own: windows, holds and a full or read-only disk.
func (e *Executor) measured() *api.Readiness {
	var r api.Readiness
	if got := e.readiness(); got != nil {
		r = *got
	}
	r.Blocked, r.Degraded = nil, ""
	return &r
}

// zone returns the machine's time zone, or "" if it is not known.
func (e *Executor) zone() string {
	here, _ := e.machine() // an error is about its labels
	return here.Zone
}
