package execute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"redflag/agent/host/workloads"
	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/failures"
)

// A repair is an automatic rollback of an update that has broken the machine. The agent adds the repair to its own journal, so the
// repair survives a crash, and the machine's owner can postpone it like any command. A repair needs no node, and only its reboot
// waits for the maintenance window. If the window is closed, the repair keeps the running kernel. A second repair removes that
// kernel in the window.

// queueRollback adds a rollback command to the agent's own journal, for the update that the command "of" has installed.
func (e *Executor) queueRollback(of *api.Command, r journal.Repair) error {
	cmd := api.Command{
		Kind: api.KindRollback, Artifact: of.Artifact, Undoes: cmp.Or(of.Undoes, of.Version), Windows: of.Windows, CorrelationID: of.CorrelationID,
	}
	defer e.Wake()
	return e.journal.AddRepair(cmd, r)
}

// updateOf returns how messages call what a command has installed.
func updateOf(cmd *api.Command) string {
	if cmd.Artifact == api.PatchesArtifact {
		return "the set"
	}
	return "the update"
}

// notUndone returns the sentence that says why the machine has left the update of a command in place.
func notUndone(cmd *api.Command, why error) string {
	return "the machine has not undone " + updateOf(cmd) + ", because " + why.Error()
}

var (
	errFollowed   = errors.New("another one has followed it")
	errSoakPassed = errors.New("it had worked for the length of the soak")
)

// callsForRepair reports whether a failed soak is the fault of an install that the machine should undo. A patch set must ask
// for that.
func (s *activeSoak) callsForRepair() bool {
	done := s.entry.Install
	installs := s.entry.Command.Kind == api.KindInstall || s.entry.Command.Kind == api.KindUpdateAgent
	if s.Victims == nil || !installs || !done.Begun() {
		return false
	}
	return !installsPatchSet(s.entry) || (done.New.Install.CheckServices && !done.Empty && !done.Upgrade)
}

// planRepair decides on the repair after a soak has just failed. If the update has to stay, it adds the reason to the problem.
func (e *Executor) planRepair(ctx context.Context, s *activeSoak) {
	if !s.callsForRepair() {
		return
	}
	done := s.entry.Install
	var why error
	switch {
	case e.isUndone(s.entry):
		why = errFollowed
	case s.HasPassed():
		why = errSoakPassed
	default:
		why = e.engine.CheckUndo(ctx, *done)
	}
	if why != nil {
		s.Problem += "; " + notUndone(&s.entry.Command, why)
		return
	}
	s.repair = &journal.Repair{Of: s.entry.Command.ID, Problem: s.Problem, Victims: s.Victims, Removes: done.IsFirst()}
}

// isUndone reports whether the machine no longer has the version that a command has installed, or has never had it.
func (e *Executor) isUndone(en *journal.Entry) bool {
	if en.Install == nil {
		return !en.Irreversible()
	}
	cur, err := e.versions.Current(en.Command.Artifact)
	return err == nil && (cur == nil || cur.Version != en.Install.New.Version)
}

// followRepair queues the repair that a soak has planned. It returns a text with the problem and the repair's state so far, so
// that the rollout can halt before the repair ends, and whether a part of the repair is still to come.
func (e *Executor) followRepair(s *activeSoak) (text string, pending bool) {
	cmd := &s.entry.Command
	var err error
	if s.repair != nil {
		err = e.queueRollback(cmd, *s.repair)
	}
	if err != nil {
		return s.Problem + "; the machine could not undo " + updateOf(cmd) + ": " + err.Error(), true
	}
	s.repair = nil
	repairs, err := e.journal.Repairs(cmd.ID)
	text = s.Problem
	for i, en := range repairs {
		switch {
		case en.Final == nil && i == 0:
			return s.Problem + "; " + failures.RepairBegun + updateOf(cmd), true
		case en.Final == nil:
			return text, true
		case en.Repair != nil && en.Repair.Outcome != "": // the rollback may have restored an agent that records none
			text = s.Problem + "; " + en.Repair.Outcome
		}
	}
	return text, err != nil
}

// removeFirstVersion undoes a first install, as the engine does after a failed health check.
func (e *Executor) removeFirstVersion(ctx context.Context, t *task) error {
	of, err := e.journal.Get(t.repair.Of)
	if err != nil {
		return err
	}
	if e.hasNextVersion(t) || of == nil || of.Install == nil { // staging the next version may have replaced what the removal needs
		return nil
	}
	removal := of.Install.Removal(t.repair.Problem)
	e.update(func() { t.payload = removal.New.Install.Kind() })
	if err := e.beforeChange(ctx, t, api.PhaseInstalling); err != nil {
		return err
	}
	t.Install = removal
	if err := e.journal.Save(t.Entry); err != nil {
		t.Install = nil
		return err
	}
	return e.continueInstall(ctx, t)
}

// hasNextVersion reports whether another command for a task's artifact has downloaded its version, and so may have staged it.
func (e *Executor) hasNextVersion(t *task) bool {
	e.mu.Lock()
	others := slices.DeleteFunc(slices.Clone(e.tasks), func(o *task) bool { return o == t || !sameFiles(o, t) })
	e.mu.Unlock()
	return slices.ContainsFunc(others, func(o *task) bool {
		en, err := e.journal.Get(o.cmd.ID)
		return err != nil || (en != nil && (en.Fetched != nil || en.Install != nil))
	})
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

// brokenServices returns the services and containers that an update has broken, if the task has begun a rollback because of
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

// startBrokenServices starts the services and containers that a rolled-back update had broken. The function also runs before
// the task waits for a reboot, because that wait may last for days.
func (e *Executor) startBrokenServices(t *task) {
	if victims := t.brokenServices(); victims != nil && len(victims.Daemons) > 0 {
		e.engine.StartBrokenWorkloads(t.agent, victims, t.log)
	}
}

// finishRepair finishes the rollback of an update that has broken the machine. It starts the broken services again, and adds to the
// result whether they have recovered. err is the result of the rollback. The function runs before the owner's hooks, because a
// hook may wait for one of the services.
func (e *Executor) finishRepair(t *task, err error) error {
	if _, back := errors.AsType[*install.RolledBackError](err); back && t.Install.Removes {
		err = nil
	}
	outcome := notUndone(&t.cmd, errFollowed)
	switch victims := t.brokenServices(); {
	case victims != nil && t.Install.New.Install.Kind() == api.InstallPatches:
		e.startBrokenServices(t)
		outcome = e.describeRollback(t, err) + ", and " + e.engine.DescribeRecovery(t.agent, victims)
	case victims != nil && err != nil:
		outcome = "the machine has tried to undo the update (" + err.Error() + "), and " + failures.RepairFailed
	case victims != nil && len(victims.Daemons) == 0:
		outcome = "the machine has undone the update, and " + failures.RepairRestored
	case victims != nil:
		e.startBrokenServices(t)
		outcome = "the machine has undone the update, and " + e.engine.DescribeRecovery(t.agent, victims)
	case t.repair == nil:
		return err
	case t.repair.Kernel && err != nil && !errors.Is(err, errCancelled):
		outcome = "the machine has undone the set except for its kernel, which it could not roll back: " + err.Error()
	case t.repair.Kernel:
		outcome = "the machine has undone the set except for its kernel, which it has left to a later command"
	case api.ClassOf(err) == api.ErrorNoPrevious && t.cmd.Artifact == api.PatchesArtifact:
		outcome = err.Error()
	case err != nil:
		outcome = "the machine has not undone " + updateOf(&t.cmd) + ": " + err.Error()
	}
	t.log.Warn("repair finished", "outcome", outcome)
	if t.repair == nil {
		return fmt.Errorf("%w; %s", err, outcome)
	}
	t.Repair.Outcome = outcome
	return err
}

// addToRepairOutcome adds the failures of hooks to the outcome text of an automatic rollback, which sends no report of its own
// that could carry them. err is the result after the hooks.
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
}

// reportRepairOutcome makes the next polls tell the nodes how a repair has ended, and whether the machine works again. en is the
// journal entry of any finished command, and may be nil.
func (e *Executor) reportRepairOutcome(en *journal.Entry) {
	if en != nil && en.Repair != nil && !en.Repair.Reported {
		e.soaks.follow(en.Repair.Of)
	}
}

// markRepairsReported keeps the agent from reporting the finished repairs of a command again after each start.
func (e *Executor) markRepairsReported(id string) {
	repairs, err := e.journal.Repairs(id)
	for _, en := range repairs {
		if en.Final != nil && en.Repair != nil {
			en.Repair.Reported = true
			err = errors.Join(err, e.journal.Save(en))
		}
	}
	if err != nil {
		e.log.Warn("report of a repair not journalled", telemetry.KeyCommand, id, telemetry.KeyError, err)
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
