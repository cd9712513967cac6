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
	e.pruneVersions(t)
	if err := e.journal.ReleaseDownload(&t.cmd, state); err != nil {
		t.log.Warn("download not released", telemetry.KeyError, err)
	}
	e.fetcher.PrunePayloads()
}

// pruneVersions removes staged and old versions of a task's artifact, if the task has the exclusive use of the artifact's files.
func (e *Executor) pruneVersions(t *task) {
	e.mu.Lock()
	owns := t.hasRight(useOfFiles)
	e.mu.Unlock()
	if !owns {
		return
	}
	if err := e.versions.Prune(t.cmd.Artifact); err != nil {
		t.log.Warn("removing old versions failed", telemetry.KeyError, err)
	}
}
