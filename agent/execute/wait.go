package execute

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"time"

	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/telemetry"
	"redflag/internal/waits"
	"redflag/p2p"
)

const (
	// lookPause is the time between two looks at what sends no news: gates, locks and holds.
	lookPause = 2 * time.Second
	// longestFullPause is the longest time between two attempts while the disk is full or read-only.
	longestFullPause = 10 * time.Second

	// Operators see these while the disk is full or read-only. They start with the error class.
	waitsForRoom   = "disk: no space left on the machine; the command continues when there is room"
	waitsForWrites = "disk: the file system is read-only; the command continues when it can be written"
)

// diskWait returns the status of a command that has met a full or read-only disk.
func diskWait(err error) string {
	if durable.IsReadOnly(err) {
		return waitsForWrites
	}
	return waitsForRoom
}

func isDiskWait(reason string) bool { return reason == waitsForRoom || reason == waitsForWrites }

// waitsForDisk reports whether a command waits for the disk after err. It does not wait for other file
// systems than the agent's to become writable: those may be read-only by design.
func (e *Executor) waitsForDisk(err error) bool {
	if !durable.IsReadOnly(err) {
		return durable.IsFull(err)
	}
	return errors.Is(err, p2p.ErrDisk) || durable.ReadOnly(filepath.Dir(e.versions.Dir))
}

// errLater ends an attempt that has met a closed gate.
var errLater = errors.New("the command has to wait")

// need is what the last attempt of a task has lacked.
type need int

const (
	needsNothing need = iota
	needsLink         // fetchGate or allowanceGate is closed
	needsChange       // changeGate is closed, another command has the machine, or no node has agreed
	needsStill        // the machine is changing, so a scan would be wrong
	needsNode         // the attempt has failed while no node could be reached
)

// wait is why a task cannot go on.
type wait struct {
	api.Wait
	until time.Time // when to look again at the latest; zero if only news can end the wait
	asks  bool      // the task waits for the answer to its announcement, or keeps the one that it has
}

// later ends the running attempt of a task, which the next one follows once it has what it needs.
func (e *Executor) later(t *task, needs need) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	t.needs = needs
	t.pause(errLater)
	return errLater
}

// goesOnLater reports whether an attempt that has ended with err is followed by another.
func (e *Executor) goesOnLater(t *task, err error) bool {
	switch {
	case errors.Is(err, errLater):
		return true
	case errors.Is(err, errLinkAtFault):
		t.log.Warn("change undone, and tried again when a node answers", telemetry.KeyError, err)
		e.beginAgain(t)
		return true
	case err == nil || t.Irreversible() || t.ctx.Err() != nil || errors.Is(err, errNotJournalled):
		return false
	case e.waitsForDisk(err): // somebody may fix the disk, and the download is kept
		if t.fullSince.IsZero() {
			t.log.Warn("command waits for the disk", "reason", diskWait(err), telemetry.KeyError, err)
			t.fullSince = time.Now()
		}
		t.rest = &wait{Wait: waits.Because(waits.Disk, diskWait(err)), until: time.Now().Add(t.fullPause.Next())}
		return time.Since(t.fullSince) <= e.networkTimeout
	case t.terms.FetchAhead && e.offline(), e.failedByOutage(t, err):
		t.log.Info("command waits for a node", telemetry.KeyError, err)
		t.Prefetched, t.ready = false, false // the mirror may have lost them
		_ = e.later(t, needsNode)
		return true
	}
	return false
}

func (e *Executor) offline() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.unreachable
}

// await returns nil once a task may make its next attempt, and has claimed what it needs for that. Only the
// agent's end stops the wait of a command that has begun to change the machine.
func (e *Executor) await(t *task) error {
	ctx := t.ctx
	if t.Irreversible() {
		ctx = t.agent
	}
	for ctx.Err() == nil {
		news := e.nextNews()
		w := e.obstacle(t)
		if w == nil {
			return nil
		}
		e.setWait(t, w)
		sleep(ctx, news, e.followNetwork(context.WithoutCancel(ctx), t, w.until))
	}
	return context.Cause(ctx)
}

// sleep returns when ctx ends, at the news, or at a time unless that is zero.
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

// obstacle returns what keeps a task from its next attempt. If nothing does, the attempt has begun.
func (e *Executor) obstacle(t *task) (w *wait) {
	e.mu.Lock()
	needs := t.needs
	e.mu.Unlock()
	switch {
	case t.Irreversible() && e.stayUp(t) != nil: // it goes on without its restart
	case t.rest != nil && time.Now().Before(t.rest.until):
		w = t.rest
	case needs == needsLink:
		w = cmp.Or(e.allowanceGate(t), e.fetchGate(t))
	case needs == needsChange:
		if w = e.changeGate(t); w == nil && t.cmd.Kind == api.KindReboot {
			w = e.behindChanges(t)
		}
	case needs == needsNode && e.offline():
		w = &wait{Wait: waits.Because(waits.NoNode, waitsForLink)}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	var ahead *task
	if w == nil {
		ahead = e.ahead(t)
	}
	// A task that would interrupt a download asks first. Otherwise the download would stop and start until a node agrees.
	asks := w == nil && needs == needsChange && (ahead == nil || ahead.makesWayFor(t))
	if asks {
		if w = e.askForLeave(t); w != nil {
			ahead = nil
		}
	}
	if ahead != t.behind {
		t.behind = ahead
		e.tellTasks() // a download may have to make way
	}
	if ahead != nil {
		w = behind(ahead)
		w.asks = asks
		if asks && e.needsLeave(t) && !t.has(noReturn) {
			w.until = t.granted.Add(grantLasts) // to ask again
		}
	}
	if w != nil {
		return w
	}
	t.on(attemptBegins)
	if needs == needsChange {
		t.on(machineTaken)
	}
	t.needs, t.overAllowance, t.progress.Waiting, t.progress.Code = needsNothing, nil, "", ""
	return nil
}

// setWait shows why a task waits, and tells the nodes that it does.
func (e *Executor) setWait(t *task, w *wait) {
	phase := api.PhaseQueued
	if t.ready || t.Irreversible() {
		phase = api.PhaseWaiting
	}
	e.mu.Lock()
	first := t.progress.Waiting == ""
	if !w.asks && (t.needs != needsNothing || !t.has(noReturn)) {
		t.announceWait(phase)
	}
	t.progress.Phase = phase
	if w.Code == waits.Hold {
		t.progress.Phase = api.PhaseHeld
	}
	t.progress.Waiting, t.progress.Code = install.Clip(w.Reason, maxWaiting), w.Code
	t.steps.next(string(api.PhaseWaiting))
	leave := t.leave
	if first {
		e.tellTasks() // others need not wait for a task that waits
	}
	e.mu.Unlock()
	if first && !isDiskWait(w.Reason) {
		t.log.Info("command waits", "reason", w.Reason)
	}
	if leave != t.Leave {
		t.Leave = leave
		e.save(t)
	}
}

// maxWaiting is the length of a reason that nodes accept, in bytes.
const maxWaiting = 512

func behind(other *task) *wait {
	return &wait{Wait: waits.Because(waits.Behind, "behind "+other.cmd.What())}
}
