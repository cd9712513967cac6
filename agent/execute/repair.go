package execute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/telemetry"
)

// A machine repairs itself by a rollback that it adds to its own journal, so that it works like any other: after a crash,
// beside other commands, and with the owner's holds and hooks. It needs no node, and only its reboot waits for the maintenance
// window. If that is closed, the repair leaves the running kernel, and a second one removes it in the window.

// errSuperseded ends a repair that still waits for its reboot when another command changes the packages.
var errSuperseded = fmt.Errorf("%w: another command has changed the packages since", errCancelled)

// orderRepair adds the rollback of the set that a command has installed.
func (e *Executor) orderRepair(of *api.Command, r journal.Repair) error {
	cmd := api.Command{
		Kind: api.KindRollback, Artifact: of.Artifact, Undoes: cmp.Or(of.Undoes, of.Version), Windows: of.Windows, CorrelationID: of.CorrelationID,
	}
	defer e.Wake()
	return e.journal.AddRepair(cmd, r)
}

// repairAfter repairs the machine after a failed soak, if the set asks for that. It returns the soak's problem, with what has
// come of the repair. known is false while that is at work, so that the first report can say whether it has helped.
func (e *Executor) repairAfter(s *activeSoak) (problem string, known bool) {
	if !s.Died || !installsSet(s.entry) || !s.entry.Install.New.Install.CheckServices || s.entry.Install.Upgrade {
		return s.Problem, true
	}
	r := journal.Repair{Of: s.entry.Command.ID, Problem: s.Problem}
	en, err := e.journal.Get(r.ID())
	if err == nil && en == nil {
		if err = e.orderRepair(&s.entry.Command, r); err == nil {
			return "", false
		}
	}
	switch {
	case err != nil:
		return s.Problem + "; the machine could not undo the set: " + err.Error(), true
	case en.Final != nil && en.Repair != nil:
		return s.Problem + "; " + en.Repair.Outcome, true
	case en.Final != nil: // the rollback has replaced the agent with one of 1.1.0, and the machine has been updated again
		return s.Problem, true
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if t := e.taskOf(r.ID()); t != nil && t.progress.Waiting != "" {
		return s.Problem + "; the machine undoes the set, and that waits: " + t.progress.Waiting, true
	}
	return "", false
}

// windowOpen reports whether the calendar lets a task change the machine now.
func (e *Executor) windowOpen(t *task) bool { return e.closedByCalendar(t).Code == "" }

// skipsCalendar reports whether a task is a repair that has yet to begin. The machine is broken now.
func (e *Executor) skipsCalendar(t *task) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return t.repair != nil && !t.repair.Kernel && !t.has(noReturn)
}

// endRepair starts what had died, after a rollback that has ended with err, and adds to the result whether that has helped.
// It precedes the hooks, which may wait for a service.
func (e *Executor) endRepair(t *task, err error) error {
	rolledBack := t.Install.Begun() && (t.Install.Repairs || t.repair != nil)
	if t.repair == nil && !rolledBack {
		return err
	}
	outcome := "the machine has not undone the set, because another one has followed it"
	switch {
	case rolledBack:
		outcome = e.describeRollback(t, err) + ", and " + e.engine.Revive(t.agent, &install.Job{Progress: *t.Install, Log: t.log})
	case api.ClassOf(err) == api.ErrorNoPrevious:
		outcome = err.Error()
	case err != nil:
		outcome = "the machine has not undone the set: " + err.Error()
	}
	t.log.Warn("repair finished", "outcome", outcome)
	if t.repair == nil {
		return fmt.Errorf("%w; %s", err, outcome)
	}
	t.Repair.Outcome = outcome
	if t.repair.Problem != "" {
		e.soaks.correct(api.SoakReport{CommandID: t.repair.Of, Problem: install.Clip(t.repair.Problem+"; "+outcome, maxMessage)})
	}
	return err
}

// describeRollback says how far the rollback of a repair has got, and orders the rest if only the kernel is left.
func (e *Executor) describeRollback(t *task, err error) string {
	if e.engine.KernelLeft(context.WithoutCancel(t.agent), *t.Install) {
		rest := *cmp.Or(t.repair, &journal.Repair{Of: t.cmd.ID})
		rest.Kernel = true
		if err := e.orderRepair(&t.cmd, rest); err != nil {
			t.log.Warn("rollback of the kernel not ordered", telemetry.KeyError, err)
			return "the machine has undone the set except for its kernel"
		}
		return "the machine has undone the set except for its kernel, for which it reboots in the next maintenance window"
	}
	_, restored := errors.AsType[*install.RolledBackError](err)
	switch {
	case t.repair == nil && restored, t.repair != nil && err == nil:
		return "the machine has undone the set"
	case t.repair == nil: // the error says what is left
		return "the machine has tried to undo the set"
	}
	return "the machine has tried to undo the set (" + err.Error() + ")"
}

// waitsWithKernel reports whether a task is the second part of a repair.
func (t *task) waitsWithKernel() bool { return t.repair != nil && t.repair.Kernel }

// supersedeRepairs cancels the repairs that wait with a kernel, because a task begins to change the same packages. They
// would undo what an operator has asked for since. The caller holds e.mu.
func (e *Executor) supersedeRepairs(by *task) {
	for _, t := range slices.Clone(e.tasks) {
		if t != by && t.waitsWithKernel() && sameFiles(t, by) && !t.has(noReturn) {
			t.cancel(errSuperseded)
		}
	}
}
