package execute

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/wire/waits"
)

const (
	// maxDownloads is the number of commands that download at a time, not counting urgent ones.
	maxDownloads = 8
	// hangUpTime is how long the cache may take to notice that a program has gone.
	hangUpTime = 2 * time.Second
)

// whyDownloadWaits returns why a task must not download now, or nil. The possible reasons are a closed download window, a metered link,
// a stopped rollout, and other downloads that go first.
func (e *Executor) whyDownloadWaits(t *task) *wait {
	return cmp.Or(e.whyLinkForbidden(t), e.whyDownloadQueued(t))
}

// mustStopFetching reports whether a task has to interrupt getting its files. A closed download window or a metered link does
// not interrupt work that needs no link, such as a copy from a USB stick.
func (e *Executor) mustStopFetching(t *task) bool {
	if t.job.Status().NeedsNoLink {
		return e.whyDownloadQueued(t) != nil
	}
	return e.whyDownloadWaits(t) != nil
}

// whyLinkForbidden returns why a task's rollout forbids the use of the network link now, or nil. The possible reasons are a closed
// download window and a metered link.
func (e *Executor) whyLinkForbidden(t *task) *wait {
	windows, _ := api.ParseWindows(t.terms.FetchWindows) // a syntax of a newer version is ignored, or it would block the command for ever
	now := time.Now()
	if now.Before(t.terms.IgnoreWindowsUntil) {
		windows = nil
	}
	if len(windows) > 0 && !api.WindowsOpen(waits.InZone(windows, e.zone()), now) {
		return &wait{Wait: waits.For(waits.FetchWindow), until: nextMinute(now)}
	}
	if t.terms.Gates.Unmetered {
		if why := waits.AtGates(api.Gates{Unmetered: true}, e.measuredReadiness(), 0); why.Code != "" {
			return &wait{Wait: why, until: time.Now().Add(recheckPause)}
		}
	}
	return nil
}

// whyDownloadQueued returns why a task must not get its files now, or nil. Either the task's rollout has stopped, or other commands go
// first.
func (e *Executor) whyDownloadQueued(t *task) *wait {
	e.mu.Lock()
	defer e.mu.Unlock()
	// A command without Terms, such as a repair, cannot report a wait.
	mayWait := t.cmd.Terms != nil && !t.hasRight(uncancellable) && !t.cmd.Kind.OnlyReads()
	if mayWait && stopsDownload(t.permission.Code) {
		return &wait{Wait: waits.Because(t.permission.Code, t.permission.Refusal)}
	}
	downloads := 0
	for _, o := range e.tasks {
		urgent := o.terms.Urgent && o.hasRight(useOfFiles) && !o.hasRight(useOfMachine) && !o.cmd.Kind.OnlyReads() && !t.isUrgent()
		if urgent || (o.behind == t && mayInterrupt(o, t)) {
			return queuedBehind(o)
		}
		if o.hasRight(useOfLink) {
			downloads++
		}
	}
	if downloads >= maxDownloads && !t.hasRight(useOfLink) && !t.isUrgent() {
		return &wait{Wait: waits.Because(waits.Behind, fmt.Sprintf("behind %d other downloads", downloads))}
	}
	return nil
}

// stopsDownload reports whether a command should also stop downloading when a node refuses the command with this code. These
// codes mean that the command's files may never be needed.
func stopsDownload(code api.WaitCode) bool {
	return slices.Contains([]api.WaitCode{waits.Stopped, waits.Blocked, waits.Release, waits.CatchUp}, code)
}

// beginDownloading marks a task as downloading until the caller calls done. done may be called more than once. If downloads are
// forbidden now, or become forbidden before done is called, the task's attempt ends with errPostponed. If the download has
// succeeded nevertheless, the next attempt does not wait for the link: the interruption can come just as the last byte arrives.
func (e *Executor) beginDownloading(attempt context.Context, t *task) (done func(succeeded bool), err error) {
	if e.whyDownloadWaits(t) != nil {
		return nil, e.endAttempt(t, needsLink)
	}
	e.update(func() {
		t.countsBytes = t.lacksParts || t.cmd.Kind == api.KindPrefetchPatches || t.cmd.Kind == api.KindPrefetchImage
		t.applyEvent(fetchBegins)
	})
	ctx, stop := context.WithCancel(attempt)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer e.update(func() { t.applyEvent(fetchEnds) })
		for ctx.Err() == nil {
			news := e.nextUpdate()
			until := time.Time{}
			if e.mustStopFetching(t) {
				_ = e.endAttempt(t, needsLink)
			}
			if t.terms.Gates.Unmetered || t.terms.FetchWindows != "" {
				until = time.Now().Add(recheckPause)
			}
			sleep(ctx, news, until)
		}
	}()
	stopWatch := e.watchLink(attempt, t)
	return func(succeeded bool) {
		stopWatch()
		e.update(func() { t.countsBytes = false })
		t.Transfer = t.job.Transfer()
		if attempt.Err() != nil { // stop the downloads that apt or a container engine has requested from the cache
			time.AfterFunc(hangUpTime, e.fetcher.StopUnwanted)
		}
		stop()
		<-ended
		e.mu.Lock()
		defer e.mu.Unlock()
		if succeeded && t.needs == needsLink {
			t.needs = needsNothing
		}
	}, nil
}

// downloadIfAllowed calls f, which downloads something, under the rules of beginDownloading.
func (e *Executor) downloadIfAllowed(ctx context.Context, t *task, f func() error) error {
	done, err := e.beginDownloading(ctx, t)
	if err != nil {
		return err
	}
	err = f()
	done(err == nil)
	return err
}

// nextMinute returns the start of the next minute. Maintenance windows and change freezes only begin and end at full minutes.
func nextMinute(now time.Time) time.Time { return now.Truncate(time.Minute).Add(time.Minute) }
