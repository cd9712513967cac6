package execute

import (
	"context"
	"sync"
	"time"

	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/base/backoff"
)

// A lost link makes a command wait instead of failing. During a short outage the attempt keeps running, so that it continues
// within seconds. A long outage ends the attempt before package managers and scripts reach their own time limits.

const (
	// outageInterval is how often a task that downloads looks at the link.
	outageInterval = time.Second
	// stallTime is how long nothing must have arrived before a task says that it waits.
	stallTime = 5 * time.Second
	// longOutage is how long an attempt waits for the link.
	longOutage = 10 * time.Minute
	// longDownload is the time after which the agent, and no longer the nodes, enforces a command's timeout. Only the agent
	// knows for how long its link was lost, and that time must not count.
	longDownload = 10 * time.Second

	waitsForLink = "no node can be reached; the download continues where it stopped when the link is back"
)

// workClock measures how long an attempt works, and ends it at its timeout. Executor.mu guards it.
type workClock struct {
	began   time.Time
	limit   time.Duration
	timeout *time.Timer // nil without a limit
}

// worked returns how long the attempt has worked, without its waits for the link.
func (c *workClock) worked() time.Duration { return max(0, time.Since(c.began)) }

// excludeWait excludes the time of a wait from the attempt's working time, and postpones its timeout by as much.
func (c *workClock) excludeWait(waited time.Duration) {
	c.began = c.began.Add(waited)
	if c.timeout != nil {
		c.timeout.Reset(c.limit - c.worked())
	}
}

// watchLink makes a task's downloads wait when the network link is lost, instead of failing, until the caller calls stop. It does
// nothing for a rollback or for a change that has begun. Those must go on even if they cannot get their files.
func (e *Executor) watchLink(ctx context.Context, t *task) (stop func()) {
	if t.cmd.Kind == api.KindRollback || t.Irreversible() {
		return func() {}
	}
	e.mu.Lock()
	t.mayWaitForLink = true
	t.updateTerms()
	e.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	watch := &linkWatch{e: e, t: t, began: time.Now(), moved: time.Now()}
	var watching sync.WaitGroup
	watching.Go(func() {
		for range backoff.Every(ctx, outageInterval) {
			watch.checkProgress()
		}
	})
	return sync.OnceFunc(func() {
		cancel()
		watching.Wait()
		e.mu.Lock()
		defer e.mu.Unlock()
		t.mayWaitForLink = false
		t.stalled = false
		t.updateTerms()
	})
}

// linkWatch tracks whether one download of a task is held up by a lost link.
type linkWatch struct {
	e     *Executor
	t     *task
	began time.Time
	bytes int64         // changes with any progress
	moved time.Time     // when bytes last changed, or the last credit
	lost  time.Duration // how long the present outage has lasted
}

// checkProgress runs once a second during a download. While the network link is lost, the function pauses the command's timeout
// and marks the task as stalled. After a long outage it ends the attempt, and the task waits until a node answers again.
func (w *linkWatch) checkProgress() {
	e := w.e
	t := w.t
	e.mu.Lock()
	defer e.mu.Unlock()
	defer t.updateTerms()
	status := t.job.Status()
	blocked := status.WaitsForLink
	bytes := status.Progress
	if status.Preparing && !blocked { // time spent on waiting for a neighbour or on applying a delta is not download time
		w.began = time.Now()
		w.moved = time.Now()
	}
	if bytes != w.bytes {
		w.bytes = bytes
		w.moved = time.Now()
		blocked = false
	}
	if time.Since(w.began) >= longDownload && bytes > 0 && t.mayReportWait() {
		t.reportWaitToNodes(api.PhaseQueued)
	}
	if !blocked {
		w.lost = 0
		t.stalled = false
		return
	}
	t.clock.excludeWait(time.Since(w.moved)) // the time until the loss was noticed does not count either
	w.moved = time.Now()
	w.lost += outageInterval
	if w.lost >= stallTime && !t.stalled {
		t.log.Info("command waits", "reason", waitsForLink)
		t.stalled = true
		t.metOutage = true
	}
	limit := min(longOutage, e.networkTimeout/2)
	if t.cmd.Kind == api.KindRehearsePatches { // a dry run blocks installs, so it must not wait long
		limit = min(limit, stallTime)
	}
	if w.lost >= limit && e.unreachable {
		t.needs = needsNode
		t.pause(errPostponed)
	}
}

// mayReportWait reports whether a task may tell the nodes that it is waiting, which makes them pause the command's timeout. The
// task must not do so once it has reported an upcoming change or has got permission for one, because the message would withdraw
// that change. The caller holds e.mu.
func (t *task) mayReportWait() bool {
	return t.told == "" && t.progress.Change == nil && t.granted.IsZero() && !t.hasRight(useOfMachine) && !t.hasRight(uncancellable)
}

// failedByOutage reports whether a lost network link explains the error of an attempt. If the attempt pulled images during an
// outage, any error counts: container engines have their own time limits, and their errors cannot be classified.
func (e *Executor) failedByOutage(t *task, err error) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if t.cmd.Kind == api.KindRollback {
		return false
	}
	networkFailed := e.unreachable && install.ClassOf(err) == api.ErrorNetwork
	pullFailed := t.metOutage && t.pulls && t.lacksParts
	return networkFailed || pullFailed
}

// LastAnswer returns when the cluster answered the last poll. It is zero if that poll has failed.
func (e *Executor) LastAnswer() time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.unreachable {
		return time.Time{}
	}
	return e.answeredAt
}
