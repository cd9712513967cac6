package execute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"redflag/agent/host/workloads"
	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/failures"
)

// A repair is an automatic rollback of a patch set that has broken services. The agent adds the repair to its own journal, so the
// repair survives a crash, and the machine's owner can postpone it like any command. A repair needs no node, and only its reboot
// waits for the maintenance window. If the window is closed, the repair keeps the running kernel. A second repair removes that
// kernel in the window.

// queueRollback adds a rollback command to the agent's own journal, for the patch set that the command "of" has installed.
func (e *Executor) queueRollback(of *api.Command, r journal.Repair) error {
	cmd := api.Command{
		Kind: api.KindRollback, Artifact: of.Artifact, Undoes: cmp.Or(of.Undoes, of.Version), Windows: of.Windows, CorrelationID: of.CorrelationID,
	}
	defer e.Wake()
	return e.journal.AddRepair(cmd, r)
}

// rollBackAfterSoak starts the rollback of a patch set that has failed its soak (the health checks after the install), if the set
// asks for such a rollback. It returns a text with the problem and the rollback's state so far, so that the rollout can halt
// before the rollback ends.
func (e *Executor) rollBackAfterSoak(s *activeSoak) string {
	done := s.entry.Install
	installed := installsPatchSet(s.entry) && done.Begun() && !done.Empty && !done.Upgrade
	if s.Victims == nil || !installed || !done.New.Install.CheckServices {
		return s.Problem
	}
	r := journal.Repair{Of: s.entry.Command.ID, Problem: s.Problem, Victims: s.Victims}
	en, err := e.journal.Get(r.ID())
	if err == nil && en == nil {
		err = e.queueRollback(&s.entry.Command, r)
	}
	switch {
	case err != nil:
		return s.Problem + "; the machine could not undo the set: " + err.Error()
	case en == nil || en.Final == nil:
		return s.Problem + "; " + failures.RepairBegun
	case en.Repair == nil: // the rollback has restored an agent that records no outcome
		return s.Problem
	}
	return s.Problem + "; " + en.Repair.Outcome
}

// windowOpen reports whether the maintenance windows and freezes let a task change the machine now.
func (e *Executor) windowOpen(t *task) bool { return e.calendarWait(t).Code == "" }

// ignoresWindows reports whether a task may ignore maintenance windows and change freezes. Only an automatic rollback may do so,
// and only to begin its change, because the machine is broken now.
func (e *Executor) ignoresWindows(t *task) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return t.repair != nil && !t.repair.Kernel && !t.hasRight(uncancellable)
}

// brokenServices returns the services and containers that a patch set has broken, if the task has begun a rollback because of
// them. Otherwise it returns nil.
func (t *task) brokenServices() *workloads.Record {
	switch {
	case !t.Install.Begun():
		return nil
	case t.repair != nil:
		return t.repair.Victims
	}
	return t.Install.Victims
}

// startBrokenServices starts the services and containers that a rolled-back patch set had broken. The function also runs before
// the task waits for a reboot, because that wait may last for days.
func (e *Executor) startBrokenServices(t *task) {
	if victims := t.brokenServices(); victims != nil {
		e.patches.StartBrokenWorkloads(t.agent, victims, t.log)
	}
}

// finishRepair finishes the rollback of a patch set that has broken services. It starts those services again, and adds to the
// result whether they have recovered. err is the result of the rollback. The function runs before the owner's hooks, because a
// hook may wait for one of the services.
func (e *Executor) finishRepair(t *task, err error) error {
	outcome := "the machine has not undone the set, because another one has followed it"
	switch victims := t.brokenServices(); {
	case victims != nil:
		e.startBrokenServices(t)
		outcome = e.describeRollback(t, err) + ", and " + e.patches.DescribeRecovery(t.agent, victims)
	case t.repair == nil:
		return err
	case t.repair.Kernel && err != nil && !errors.Is(err, errCancelled):
		outcome = "the machine has undone the set except for its kernel, which it could not roll back: " + err.Error()
	case t.repair.Kernel:
		outcome = "the machine has undone the set except for its kernel, which it has left to a later command"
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
	return err
}

// addToRepairOutcome adds two things to the outcome text of an automatic rollback: failures of hooks, and services that the
// reboot has stopped. An automatic rollback sends no report of its own that could carry these. err is the result after the hooks.
func (t *task) addToRepairOutcome(err error) {
	if t.repair == nil {
		return
	}
	if api.ClassOf(err) == api.ErrorHook {
		t.Repair.Outcome += "; " + err.Error()
	}
	if t.Log != nil && t.Log.Stderr != "" { // Stderr has a hook's failure if the rollback has failed too
		t.Repair.Outcome += "; " + strings.TrimSpace(t.Log.Stderr)
	}
	if t.Log != nil && len(t.Log.EndedServices) > 0 {
		t.Repair.Outcome += "; its reboot has ended what is not enabled: " + strings.Join(t.Log.EndedServices, ", ")
	}
}

// reportRepairOutcome makes the next polls tell the nodes how an automatic rollback has ended, if failed health checks after an
// install had caused the rollback. en is the rollback's journal entry, and may be nil.
func (e *Executor) reportRepairOutcome(en *journal.Entry) {
	if en != nil && en.Repair != nil && en.Repair.Problem != "" {
		e.soaks.queueCorrection(api.SoakReport{CommandID: en.Repair.Of, Problem: install.Clip(en.Repair.Problem+"; "+en.Repair.Outcome, maxMessage)})
	}
}

// describeRollback returns a sentence that says how far the rollback of a harmful patch set has got. If only the set's kernel is
// left, the function also queues a second rollback that removes the kernel.
func (e *Executor) describeRollback(t *task, err error) string {
	if e.patches.KernelRollbackPending(context.WithoutCancel(t.agent), *t.Install) {
		rest := *cmp.Or(t.repair, &journal.Repair{Of: t.cmd.ID, Victims: t.Install.Victims})
		rest.Kernel = true
		if err := e.queueRollback(&t.cmd, rest); err != nil {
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

// isKernelRollback reports whether a task is the second part of an automatic rollback, which removes the kernel in a
// maintenance window.
func (t *task) isKernelRollback() bool { return t.repair != nil && t.repair.Kernel }

// cancelKernelRollbacks cancels the automatic kernel rollbacks that are still waiting when the task "by" begins to change the
// same packages. Those rollbacks would undo what an operator has asked for since. The caller holds e.mu.
func (e *Executor) cancelKernelRollbacks(by *task) {
	for _, t := range e.tasks {
		if t != by && t.isKernelRollback() && sameFiles(t, by) && !t.hasRight(uncancellable) {
			t.cancel(errCancelled)
		}
	}
}
