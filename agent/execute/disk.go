package execute

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/internal/backoff"
	"redflag/internal/telemetry"
)

// fullPause is the longest time between two attempts while the disk is full.
const fullPause = 10 * time.Second

// waitsForRoom is the status that operators see while the disk is full. It starts with the error class.
const waitsForRoom = "disk: no space left on the machine; the command continues when there is room"

// whileFull performs a command. If the disk is full before the command has changed the machine,
// it retries for up to networkTimeout: somebody may free space, and the download is kept.
func (e *Executor) whileFull(ctx context.Context, log hclog.Logger, en *journal.Entry) error {
	wait, since := backoff.Backoff{Base: e.retryBase, Limit: fullPause}, time.Now()
	defer e.setWaiting("")
	for waited := false; ; waited = true {
		err := e.perform(ctx, log, en)
		if !install.IsDiskFull(err) || errors.Is(err, errNotJournalled) || en.Irreversible() || ctx.Err() != nil || time.Since(since) > e.networkTimeout {
			return err
		}
		if !waited {
			log.Warn("command waits: the disk is full", telemetry.KeyError, err)
			e.setWaiting(waitsForRoom)
		}
		if !backoff.Sleep(ctx, wait.Next()) {
			return context.Cause(ctx)
		}
	}
}

// setWaiting records why the running command is waiting.
func (e *Executor) setWaiting(reason string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.progress != nil {
		e.progress.Waiting = reason
	}
}
