package execute

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"time"

	"redflag/agent/fetch"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/waits"
	"redflag/p2p"
)

const (
	// recheckPause is the time between two checks of conditions that send no notification: gates, locks and holds.
	recheckPause = 2 * time.Second
	// longestFullPause is the longest time between two attempts while the disk is full or read-only.
	longestFullPause = 10 * time.Second

	// Operators see these while the disk is full or read-only. They start with the error class.
	waitsForRoom   = "disk: no space left on the machine; the command continues when there is room"
	waitsForWrites = "disk: the file system is read-only; the command continues when it can be written"
)

// diskWaitReason returns the status of a command that has met a full or read-only disk.
func diskWaitReason(err error) string {
	if durable.IsReadOnly(err) {
		return waitsForWrites
	}
	return waitsForRoom
}

// isDiskWait reports whether a reason to wait is a full or read-only disk.
func isDiskWait(reason string) bool { return reason == waitsForRoom || reason == waitsForWrites }

// waitsForDisk reports whether a command should wait for the disk after err, instead of failing. A command waits for any full
// disk. It waits for a read-only file system only if that holds the agent's data, because others may be read-only by design.
func (e *Executor) waitsForDisk(err error) bool {
	if !durable.IsReadOnly(err) {
		return durable.IsFull(err)
	}
	return errors.Is(err, p2p.ErrDisk) || durable.ReadOnly(filepath.Dir(e.versions.Dir))
}

// errPostponed ends an attempt that has to wait, for example for a window or for the data cap.
var errPostponed = fetch.ErrPostponed

// need is what a task must wait for before its next attempt.
type need int

const (
	needsNothing  need = iota
	needsLink          // whyDownloadWaits or whyDataCapWaits has a reason
	needsChange        // whyChangeWaits has a reason, another command has the machine, or no node has agreed
	needsNoChange      // the machine is changing, so a scan would be wrong
	needsNode          // the attempt has failed while no node could be reached
	needsWindow        // the attempt has failed before the maintenance window
)

// wait is why a task cannot go on.
type wait struct {
	api.Wait
	until time.Time // when to check again at the latest; zero if only an update of the executor can end the wait
	asks  bool      // the task waits for the answer to its announcement, or keeps the one that it has
}

// endAttempt ends the running attempt of a task, records what the task must wait for, and returns errPostponed.
func (e *Executor) endAttempt(t *task, needs need) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	t.needs = needs
	t.pause(errPostponed)
	return errPostponed
}

// shouldTryAgain reports whether a command makes another attempt after an attempt has ended with err. It also records what the
// command must wait for. A command tries again after a postponement, a full disk, or an outage.
func (e *Executor) shouldTryAgain(t *task, err error) bool {
	switch {
	case errors.Is(err, errPostponed):
		return true
	case errors.Is(err, errLinkAtFault):
		t.log.Warn("change undone, and tried again when a node answers", telemetry.KeyError, err)
		e.resetForRetry(t)
		return true
	case err == nil || t.Irreversible() || t.ctx.Err() != nil || errors.Is(err, errNotJournalled):
		return false
	case e.waitsForDisk(err): // somebody may fix the disk, and the download is kept
		if t.fullSince.IsZero() {
			t.log.Warn("command waits for the disk", "reason", diskWaitReason(err), telemetry.KeyError, err)
			t.fullSince = time.Now()
		}
		t.rest = &wait{Wait: waits.Because(waits.Disk, diskWaitReason(err)), until: time.Now().Add(t.fullPause.Next())}
		return time.Since(t.fullSince) <= e.networkTimeout
	case t.terms.FetchAhead && e.offline(), e.failedByOutage(t, err):
		t.log.Info("command waits for a node", telemetry.KeyError, err)
		t.Prefetched = false // the cache may have dropped the downloaded files
		t.ready = false
		_ = e.endAttempt(t, needsNode)
		return true
	}
	return false
}

// triesAgainInWindow reports whether a command makes another attempt in its maintenance window, because an early download
// has failed with err. That attempt starts afresh, so an early download never decides the result of a command.
func (e *Executor) triesAgainInWindow(t *task, err error) bool {
	early := t.terms.DownloadEarly && !t.Irreversible() && e.calendarWait(t).Code != ""
	if err == nil || !early || t.ctx.Err() != nil || errors.Is(err, errNotJournalled) {
		return false
	}
	t.log.Warn("early download failed, trying again in the maintenance window", telemetry.KeyError, err)
	e.reportIfForged(t, failureOf(t.cmd.ID, err))
	t.Prefetched = false
	t.Worked = 0
	t.ready = false
	t.rest = nil
	t.fullSince = time.Time{}
	_ = e.endAttempt(t, needsWindow)
	return true
}

// offline reports whether the agent's last poll has reached no node.
func (e *Executor) offline() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.unreachable
}

// awaitNextAttempt waits until a task may make its next attempt, and claims the resources for that attempt. Cancelling the
// command ends the wait. Once the command has begun to change the machine, only the agent's stop interrupts the wait.
func (e *Executor) awaitNextAttempt(t *task) error {
	ctx := t.ctx
	if t.Irreversible() {
		ctx = t.agent
	}
	for ctx.Err() == nil {
		news := e.nextUpdate()
		w := e.tryBeginAttempt(t)
		if w == nil {
			return nil
		}
		e.setWait(t, w)
		sleep(ctx, news, e.refreshNetworkRecord(context.WithoutCancel(ctx), t, w.until))
	}
	return context.Cause(ctx)
}

// sleep waits until ctx ends, the channel news is closed, or the time until has come. A zero time means no limit.
func sleep(ctx context.Context, news <-chan struct{}, until time.Time) {
	var timer <-chan time.Time
	if !until.IsZero() {
		timer = time.After(time.Until(until))
	}
	select {
	case <-ctx.Done():
	case <-news:
	case <-timer:
	}
}

// tryBeginAttempt returns what a task has to wait for before its next attempt. If there is nothing, it marks the attempt as
// begun and returns nil.
func (e *Executor) tryBeginAttempt(t *task) (w *wait) {
	e.mu.Lock()
	needs := t.needs
	e.mu.Unlock()
	switch {
	case t.Irreversible() && e.reasonToSkipReboot(t) != nil: // the task goes on without its reboot
	case t.rest != nil && time.Now().Before(t.rest.until):
		w = t.rest
	case needs == needsLink:
		w = cmp.Or(e.whyDataCapWaits(t), e.whyDownloadWaits(t))
	case needs == needsChange:
		w = e.whyChangeWaits(t)
		if w == nil {
			w = e.waitBehindEarlierChanges(t)
		}
	case needs == needsWindow:
		if why := e.calendarWait(t); why.Code != "" {
			w = &wait{Wait: why, until: nextMinute(time.Now())}
		}
	case needs == needsNode && e.offline():
		w = &wait{Wait: waits.Because(waits.NoNode, waitsForLink)}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	var ahead *task
	if w == nil {
		ahead = e.taskAhead(t)
	}
	// Ask the nodes for permission before interrupting another task's download. Otherwise that download would stop and start
	// until a node agrees.
	asks := w == nil && needs == needsChange && (ahead == nil || ahead.makesWayFor(t))
	if asks {
		w = e.askForPermission(t)
		if w != nil {
			ahead = nil
		}
	}
	if ahead != t.behind {
		t.behind = ahead
		e.wakeTasks() // another task may have to interrupt its download for t
	}
	if ahead != nil {
		w = queuedBehind(ahead)
		w.asks = asks
		if asks && e.needsPermission(t) && !t.hasRight(uncancellable) {
			w.until = t.granted.Add(grantLasts) // to ask again
		}
	}
	if w != nil {
		return w
	}
	t.applyEvent(attemptBegins)
	if needs == needsChange {
		t.applyEvent(machineTaken)
	}
	t.needs = needsNothing
	t.overCap = nil
	t.showWait("", "")
	return nil
}

// setWait records why a task is waiting, for operators to see, and tells the nodes about the wait.
func (e *Executor) setWait(t *task, w *wait) {
	phase := api.PhaseQueued
	if t.ready || t.Irreversible() {
		phase = api.PhaseWaiting
	}
	e.mu.Lock()
	first := t.progress.Waiting == ""
	if !w.asks && (t.needs != needsNothing || !t.hasRight(uncancellable)) {
		t.reportWaitToNodes(phase)
	}
	t.progress.Phase = phase
	if w.Code == waits.Hold {
		t.progress.Phase = api.PhaseHeld
	}
	t.showWait(install.Clip(w.Reason, maxWaiting), w.Code)
	t.steps.next(string(api.PhaseWaiting))
	permission := t.permission
	if first {
		e.wakeTasks() // other tasks may overtake a waiting task
	}
	e.mu.Unlock()
	if first && !isDiskWait(w.Reason) {
		t.log.Info("command waits", "reason", w.Reason)
	}
	if permission != t.Leave {
		t.Leave = permission
		e.save(t)
	}
}

// showWait sets the reason for which a task waits, as operators see it. An empty reason ends the wait. The caller holds Executor.mu.
func (t *task) showWait(reason string, code api.WaitCode) {
	t.progress.Waiting = reason
	t.progress.Code = code
	t.updateTerms()
}

// maxWaiting is the length of a reason that nodes accept, in bytes.
const maxWaiting = 512

// queuedBehind returns the wait of a task that is queued behind another one.
func queuedBehind(other *task) *wait {
	return &wait{Wait: waits.Because(waits.Behind, "behind "+other.cmd.What())}
}
