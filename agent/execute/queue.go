package execute

import (
	"cmp"
	"slices"
	"time"

	"redflag/api"
)

// ahead returns the task that has to go first, or nil. Commands pass each other, except that only one
// changes the machine at a time, and that the commands for one artifact share its files. The caller
// holds e.mu.
//
// A task that must finish first is preferred to one that is using the files: that one would interrupt its download
// for t, although t cannot begin.
func (e *Executor) ahead(t *task) *task {
	if t.has(noReturn) || t.needs == needsChange || t.needs == needsStill {
		if o := e.changer(t); o != nil {
			return o
		}
	}
	if t.has(noReturn) {
		return nil
	}
	var hasFiles *task
	position := slices.Index(e.tasks, t)
	for i, o := range e.tasks {
		earlier, waits := i < position, e.waits(o)
		switch {
		case o == t:
		case t.cmd.Kind == api.KindReboot && earlier && !waits && o.cmd.Kind.ChangesMachine(): // it is likely meant for that change
			return o
		case !sameFiles(o, t):
		case earlier && mustPrecede(o, t):
			return o
		case o.has(useOfFiles) || o.has(noReturn):
			hasFiles = cmp.Or(hasFiles, o)
		case earlier && !waits && !t.hurries():
			return cmp.Or(hasFiles, o)
		}
	}
	return hasFiles
}

// passes reports whether a task interrupts the download of another, to get the files of their artifact.
func passes(t, other *task) bool {
	return (t.cmd.Kind == api.KindRollback || (t.terms.Urgent && !other.hurries())) && sameFiles(t, other) && !mustPrecede(other, t)
}

// makesWayFor reports whether a task would give up its attempt for another. The caller holds e.mu.
func (t *task) makesWayFor(other *task) bool {
	return passes(other, t) && !t.has(noReturn) && t.state != stateBeginning
}

// waits reports whether a task waits for more than the work of other tasks. The caller holds e.mu.
func (e *Executor) waits(t *task) bool {
	for range e.tasks { // two tasks can be behind each other for a moment
		if t.behind != nil {
			t = t.behind
		}
	}
	return t.behind == nil && t.progress.Waiting != ""
}

// behindChanges makes a reboot wait for the earlier commands whose gate has opened together with its own.
func (e *Executor) behindChanges(reboot *task) *wait {
	e.mu.Lock()
	earlier := slices.DeleteFunc(slices.Clone(e.tasks[:slices.Index(e.tasks, reboot)]), func(o *task) bool {
		return o.needs != needsChange || o.leave.Refusal != "" || (o.behind != nil && e.waits(o))
	})
	e.mu.Unlock()
	for _, o := range earlier {
		if e.changeGate(o) == nil {
			w := behind(o)
			w.until = time.Now().Add(lookPause)
			return w
		}
	}
	return nil
}

// changer returns another task that has the machine, or nil. That includes a change that a restart of the agent
// has interrupted, and a system image that waits for its restart: changes to the old system would be lost. The
// caller holds e.mu.
func (e *Executor) changer(t *task) *task {
	for _, o := range e.tasks {
		unfinished := (o.state == stateInterrupted || o.state == stateAtRestart) && o.cmd.Kind.ChangesMachine()
		image := o.has(noReturn) && o.payload.UsesSlots() && t != nil && t.cmd.Kind.ChangesMachine() && t.cmd.Kind != api.KindReboot
		first := t == nil || !t.has(noReturn) || (t.state == stateAtRestart && o.state == stateInterrupted)
		if o != t && (o.has(useOfMachine) || (unfinished && first) || (image && !t.has(noReturn))) {
			return o
		}
	}
	return nil
}

// sameFiles reports whether two tasks use the files of one artifact.
func sameFiles(a, b *task) bool {
	return a.usesFiles() && b.usesFiles() && a.cmd.Artifact == b.cmd.Artifact
}

func (t *task) usesFiles() bool {
	k := t.cmd.Kind
	return k.NeedsArtifact() && k.NeedsPublished() && api.CheckID("artifact", t.cmd.Artifact) == nil
}

// mustPrecede reports whether a task must finish before a later one for the same artifact, however long it
// waits. Versions are installed in turn, unless a node cancels the earlier one. Patch sets have no order.
func mustPrecede(earlier, later *task) bool {
	if earlier.cmd.Kind == api.KindRollback {
		return !earlier.waitsWithKernel()
	}
	return later.cmd.Kind != api.KindRollback && later.cmd.Artifact != api.PatchesArtifact && later.cmd.Version != earlier.cmd.Version
}

// hurries reports whether a task may interrupt the download of another.
func (t *task) hurries() bool { return t.terms.Urgent || t.cmd.Kind == api.KindRollback }

// whileStill runs f, which reads the machine's packages, while no command changes them. t is nil for a
// scheduled scan. The error is errLater if the machine is changing.
func (e *Executor) whileStill(t *task, f func() error) (err error) {
	ran := e.ifStill(t, func() { err = f() })
	switch {
	case ran:
		return err
	case t == nil:
		return errLater
	}
	return e.later(t, needsStill)
}

// ifStill runs f unless another task than t is changing the machine, and reports whether it has.
func (e *Executor) ifStill(t *task, f func()) bool {
	e.scanning.Lock()
	defer e.scanning.Unlock()
	e.mu.Lock()
	still := e.changer(t) == nil
	e.mu.Unlock()
	if still {
		f()
	}
	return still
}

// awaitStill returns when no scan and no look of a soak is in progress.
func (e *Executor) awaitStill() {
	e.scanning.Lock()
	defer e.scanning.Unlock()
	e.soaks.awaitLook()
}
