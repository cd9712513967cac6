package execute

import (
	"redflag/api"
	"redflag/internal/base/telemetry"
)

// cleanUp removes the versions and payloads that are no longer needed after a command has finished. Errors are only logged,
// because the command itself is done.
func (e *Executor) cleanUp(t *task, state api.State) {
	if !t.usesFiles() {
		return
	}
	if installsPatchSet(t.Entry) { // first, because a set that has changed nothing is not kept
		if err := e.patches.NoteExcepted(t.Install.New); err != nil {
			t.log.Warn("packages that the policy leaves out not recorded", telemetry.KeyError, err)
		}
	}
	if e.pruneVersions(t) {
		e.reportEdits(t)
	}
	if err := e.journal.ReleaseDownload(&t.cmd, state); err != nil {
		t.log.Warn("download not released", telemetry.KeyError, err)
	}
	e.fetcher.PrunePayloads()
}

// pruneVersions removes staged and old versions of a task's artifact, if the task has the exclusive use of the artifact's files.
// It reports whether the task has that.
func (e *Executor) pruneVersions(t *task) bool {
	e.mu.Lock()
	owns := t.hasRight(useOfFiles)
	e.mu.Unlock()
	if !owns {
		return false
	}
	if err := e.versions.Prune(t.cmd.Artifact); err != nil {
		t.log.Warn("removing old versions failed", telemetry.KeyError, err)
	}
	return true
}

// reportEdits adds to a task's result where the files are kept that were edited in the versions which it has removed.
func (e *Executor) reportEdits(t *task) {
	notes, err := e.versions.ReportEdits(t.cmd.Artifact)
	if err != nil {
		t.log.Warn("earlier edited files not removed", telemetry.KeyError, err)
	}
	for _, note := range notes {
		t.log.Warn("a removed version had local changes", "result", note)
		t.Log.Stdout += note + "\n"
		if t.repair != nil { // an automatic rollback sends no report of its own
			t.Repair.Outcome += "; " + note
		}
	}
}
