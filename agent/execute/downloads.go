package execute

import (
	"errors"
	"slices"

	"redflag/api"
	"redflag/internal/telemetry"
	"redflag/trust"
)

// keep protects payloads and rebuilt contents from the clean-up of other commands.
func (e *Executor) keep(t *task, hashes ...string) error {
	e.keeping.Lock()
	defer e.keeping.Unlock()
	return e.journal.KeepDownload(&t.cmd, hashes...)
}

// makeRoom keeps the payload of target, and makes room for it and more bytes without removing what other commands need.
func (e *Executor) makeRoom(t *task, target trust.Target, more int64) error {
	if err := e.keep(t, target.Custom.InfoHash); err != nil {
		return err
	}
	e.keeping.Lock()
	defer e.keeping.Unlock()
	needed, _, err := e.journal.Downloads()
	if err == nil {
		err = e.payloads.MakeRoom(spaceFor(target)+more, needed...)
	}
	if err != nil {
		t.log.Warn("removing payloads of other versions failed", telemetry.KeyError, err)
	}
	return nil
}

// cleanUp removes the versions and payloads that are no longer needed once a command ends in a state. Errors
// are only logged, because the command itself is done.
func (e *Executor) cleanUp(t *task, state api.State) {
	if !t.usesFiles() {
		return
	}
	e.pruneVersions(t)
	if err := e.journal.ReleaseDownload(&t.cmd, state); err != nil {
		t.log.Warn("download not released", telemetry.KeyError, err)
	}
	e.prunePayloads()
}

// pruneVersions removes staged and old versions of a task's artifact, if the task owns its files.
func (e *Executor) pruneVersions(t *task) {
	e.mu.Lock()
	owns := t.has(useOfFiles)
	e.mu.Unlock()
	if !owns {
		return
	}
	if err := e.versions.Prune(t.cmd.Artifact); err != nil {
		t.log.Warn("removing old versions failed", telemetry.KeyError, err)
	}
}

// prunePayloads removes the payloads that are not installed, that no command needs, and that are not kept
// for a retry.
func (e *Executor) prunePayloads() {
	e.keeping.Lock()
	defer e.keeping.Unlock()
	needed, spare, err := e.journal.Downloads() // first, because a command installs before it releases
	installed, errInstalled := e.versions.Payloads()
	if err = errors.Join(err, errInstalled); err == nil {
		err = errors.Join(e.payloads.Retain(slices.Concat(installed, needed, spare)), e.contents.retain(needed))
	}
	if err != nil {
		e.log.Warn("removing old payloads failed", telemetry.KeyError, err)
	}
}
