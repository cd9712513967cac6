package execute

import (
	"cmp"
	"slices"
	"time"

	"redflag/api"
)

// taskAhead returns the task that t has to wait for, or nil. Commands may overtake each other, but only one at a time may change
// the machine or use the files of an artifact. A task that must finish before t is returned in preference to a task that merely
// uses t's files. Otherwise the latter would interrupt its download for t, although t cannot start yet. The caller holds e.mu.
func (e *Executor) taskAhead(t *task) *task {
	if t.hasRight(uncancellable) || t.needs == needsChange || t.needs == needsNoChange {
		if o := e.changingTask(t); o != nil {
			return o
		}
	}
	if t.hasRight(uncancellable) {
		return nil
	}
	var hasFiles *task
	position := slices.Index(e.tasks, t)
	for i, o := range e.tasks {
		earlier := i < position
		waits := e.waitsForExternalEvent(o)
		switch {
		case o == t:
		case t.cmd.Kind == api.KindReboot && earlier && !waits && o.cmd.Kind.ChangesMachine(): // probably meant to follow o
			return o
		case !sameFiles(o, t):
		case earlier && mustPrecede(o, t):
			return o
		case o.hasRight(useOfFiles) || o.hasRight(uncancellable):
			hasFiles = cmp.Or(hasFiles, o)
		case earlier && !waits && !t.isUrgent():
			return cmp.Or(hasFiles, o)
		}
	}
	return hasFiles
}

// mayInterrupt reports whether the task t may interrupt the download of another task for the same artifact. t must be a rollback,
// or t must be urgent while the other task is not.
func mayInterrupt(t, other *task) bool {
	return (t.cmd.Kind == api.KindRollback || (t.terms.Urgent && !other.isUrgent())) && sameFiles(t, other) && !mustPrecede(other, t)
}

// makesWayFor reports whether a task would give up its running attempt so that another one can go first. The caller holds e.mu.
func (t *task) makesWayFor(other *task) bool {
	return mayInterrupt(other, t) && !t.hasRight(uncancellable) && t.state != stateBeginning
}

// waitsForExternalEvent reports whether a task waits for an external event, such as a maintenance window, and not for the work of other
// tasks. For a queued task, the first task in its queue decides. The caller holds e.mu.
func (e *Executor) waitsForExternalEvent(t *task) bool {
	for range e.tasks { // two tasks can be behind each other for a moment
		if t.behind != nil {
			t = t.behind
		}
	}
	return t.behind == nil && t.progress.Waiting != ""
}

// waitBehindEarlierChanges makes a task wait for an earlier one that it should follow, and that is also allowed to change the
// machine now. That happens when one maintenance window opens for both, or the machine gets its turn. A reboot follows any
// change, and a patch set the earlier sets. The result is nil if there is no such task.
func (e *Executor) waitBehindEarlierChanges(t *task) *wait {
	e.mu.Lock()
	earlier := slices.DeleteFunc(slices.Clone(e.tasks[:slices.Index(e.tasks, t)]), func(o *task) bool {
		follows := t.cmd.Kind == api.KindReboot || (t.payload == api.InstallPatches && sameFiles(o, t) && !t.isUrgent() && !t.hasRight(uncancellable))
		return !follows || o.needs != needsChange || o.permission.Refusal != "" || (o.behind != nil && e.waitsForExternalEvent(o))
	})
	e.mu.Unlock()
	for _, o := range earlier {
		if e.whyChangeWaits(o) == nil {
			w := queuedBehind(o)
			w.until = time.Now().Add(recheckPause)
			return w
		}
	}
	return nil
}

// changingTask returns a task other than t that is changing the machine, or nil. A change that a restart of the agent has
// interrupted also counts. So does a new system image that waits for its reboot, because changes to the old system would be lost.
// The caller holds e.mu.
func (e *Executor) changingTask(t *task) *task {
	for _, o := range e.tasks {
		unfinished := (o.state == stateInterrupted || o.state == stateAtReboot) && o.cmd.Kind.ChangesMachine()
		image := o.hasRight(uncancellable) && o.payload.UsesSlots() && t != nil && t.cmd.Kind.ChangesMachine() && t.cmd.Kind != api.KindReboot
		first := t == nil || !t.hasRight(uncancellable) || (t.state == stateAtReboot && o.state == stateInterrupted)
		if o != t && (o.hasRight(useOfMachine) || (unfinished && first) || (image && !t.hasRight(uncancellable))) {
			return o
		}
	}
	return nil
}

// sameFiles reports whether two tasks use the files of one artifact.
func sameFiles(a, b *task) bool {
	return a.usesFiles() && b.usesFiles() && a.cmd.Artifact == b.cmd.Artifact
}

// usesFiles reports whether a task's command works with the stored versions of a published artifact.
func (t *task) usesFiles() bool {
	k := t.cmd.Kind
	return k.NeedsArtifact() && k.NeedsPublished() && api.CheckID("artifact", t.cmd.Artifact) == nil
}

// mustPrecede reports whether the earlier of two tasks for the same artifact must finish first, however long it has to wait.
// Different versions are installed in the order of their commands. Patch sets may be installed in any order.
func mustPrecede(earlier, later *task) bool {
	if earlier.cmd.Kind == api.KindRollback {
		return !earlier.isKernelRollback()
	}
	return later.cmd.Kind != api.KindRollback && later.cmd.Artifact != api.PatchesArtifact && later.cmd.Version != earlier.cmd.Version
}

// isUrgent reports whether a task is an urgent command or a rollback. Those go ahead of other downloads.
func (t *task) isUrgent() bool { return t.terms.Urgent || t.cmd.Kind == api.KindRollback }

// runOrPostponeScan runs f, which reads the machine's packages, and keeps other commands from changing the packages meanwhile. It
// returns errPostponed if a command is changing the machine now. t is nil for a scheduled scan.
func (e *Executor) runOrPostponeScan(t *task, f func() error) (err error) {
	ran := e.runIfUnchanged(t, func() { err = f() })
	switch {
	case ran:
		return err
	case t == nil:
		return errPostponed
	}
	return e.endAttempt(t, needsNoChange)
}

// runIfUnchanged runs f, unless a task other than t is changing the machine. It reports whether it has run f.
func (e *Executor) runIfUnchanged(t *task, f func()) bool {
	e.scanning.Lock()
	defer e.scanning.Unlock()
	e.mu.Lock()
	still := e.changingTask(t) == nil
	e.mu.Unlock()
	if still {
		f()
	}
	return still
}

// awaitScansAndChecks waits until no scan is running, and no health check of an earlier change either.
func (e *Executor) awaitScansAndChecks() {
	e.scanning.Lock()
	defer e.scanning.Unlock()
	e.soaks.awaitCheck()
}
