package execute

import (
	"context"
	"math/rand/v2"
	"time"

	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/deltas/deltaproto"
)

const (
	// scanDelay is the minimum time between the agent's start and a scheduled scan; the maximum is twice
	// as long. The spread is needed because the machines of a site often start together.
	scanDelay = 10 * time.Minute
	// scanRetry is the time after which a scheduled scan that got no result is repeated. The agent
	// also reads the clock this often, because timers stop while a machine sleeps.
	scanRetry = time.Hour
	// scanSoonPause is the least time between a scheduled scan and one that ScanSoon has asked for.
	scanSoonPause = time.Minute
	// prunePause is the time between two removals of expired downloads.
	prunePause = 24 * time.Hour
)

// schedule decides when the agent scans without a command.
type schedule struct {
	since     time.Time     // the agent's start, or its last scheduled scan
	pause     time.Duration // minimum time until the next scan
	refreshed bool          // the lists are ready for the next scan
	offline   bool          // the last refresh has failed while no node answered either
	tried     bool          // since is the time of a scan
}

// newSchedule returns the schedule of an agent that has just started. Its first scan comes after a random delay.
func newSchedule() schedule { return schedule{since: time.Now(), pause: scanDelay + rand.N(scanDelay)} }

// timeUntilNext returns the time until the next scan. last is the time of the last scan that got a result.
func (s schedule) timeUntilNext(now, last time.Time, interval time.Duration) time.Duration {
	wait := min(s.pause, interval) - now.Sub(s.since)
	if last.After(now) { // the clock was wrong
		return wait
	}
	return max(wait, last.Add(interval).Sub(now))
}

// runScheduledWork does the agent's periodic work until ctx ends. It runs the scheduled scans, and removes expired downloads that
// were kept for a retry of their command.
func (e *Executor) runScheduledWork(ctx context.Context) {
	e.fetcher.ShareInstalled(ctx)
	for pruned := time.Now(); ctx.Err() == nil; {
		news := e.nextUpdate()
		wait := scanRetry
		if interval := e.settings().Duration(api.SettingAgentScan); interval > 0 {
			wait = min(wait, e.untilScan(max(interval, time.Second)))
		}
		if time.Since(pruned) >= prunePause {
			pruned = time.Now()
			e.fetcher.PrunePayloads()
			e.fetcher.ShareInstalled(ctx)
		}
		if wait <= 0 && !e.scans.refreshed {
			e.scheduledRefresh(ctx)
		}
		if wait > 0 {
			sleep(ctx, news, time.Now().Add(wait))
		} else if e.runOrPostponeScan(nil, func() error { e.scheduledScan(ctx); return nil }) == nil {
			e.scans = schedule{since: time.Now(), pause: scanRetry, offline: e.scans.offline, tried: true}
		} else {
			sleep(ctx, news, time.Time{})
		}
	}
}

// ScanSoon brings the next scheduled scan forward, because the last one no longer describes the machine.
func (e *Executor) ScanSoon() {
	e.update(func() { e.scanOutdated.Store(true) })
}

// untilScan returns the time until the next scheduled scan.
func (e *Executor) untilScan(interval time.Duration) time.Duration {
	switch outdated := e.scanOutdated.Load(); {
	case outdated && e.scans.tried:
		return min(scanSoonPause, interval) - time.Since(e.scans.since)
	case outdated:
		return 0
	case e.scans.offline && !e.offline():
		return e.scans.timeUntilNext(time.Now(), time.Time{}, interval)
	}
	last, _ := e.journal.LastScan() // an unreadable time counts as never scanned
	return e.scans.timeUntilNext(time.Now(), last, interval)
}

// scheduledRefresh downloads the package lists for a scheduled scan. It records whether the download has failed during an outage,
// so that the agent tries again once the link is back. Otherwise the machine's missing updates would be unknown for days.
func (e *Executor) scheduledRefresh(ctx context.Context) {
	pause := e.refreshPause(ctx)
	if e.scans.offline {
		pause = 0
	}
	failed := e.refreshLists(ctx, e.log, pause, e.scanOutdated.Load()) // after a change from outside, the machine's lists may be old too
	e.scans.offline = failed && e.offline()
	e.scans.refreshed = true
}

// refreshPause returns the shortest time between two scheduled downloads of package lists. On a link that is metered or has a
// data cap, the time is almost as long as the lists stay valid. The normal pause applies there too if the lists can be fetched as
// small deltas.
func (e *Executor) refreshPause(ctx context.Context) time.Duration {
	if metered := e.system.LinkMetered(ctx); (metered == nil || !*metered) && !e.link.Limited() {
		return packages.RefreshPause
	}
	choice := deltaproto.Choice{Mode: e.settings().Get(api.SettingAgentDeltas)}
	origins, _ := api.ParseOrigins(e.settings().Get(api.SettingMirrorOrigins)) // a value in an unknown syntax allows no origin
	if choice.Pays(0, 0, 0) && e.system.HasListDeltas(ctx, origins) {
		return packages.RefreshPause
	}
	return api.EvidenceLife - 2*24*time.Hour
}

// scheduledScan scans the machine and queues the result for the nodes. A changed result is logged and sent at once. An unchanged
// result waits for the next poll. A scan that keeps failing is reported once per scan interval.
func (e *Executor) scheduledScan(ctx context.Context) {
	if locked := e.system.PackageLocked(); locked != nil && *locked {
		return // packages are partly installed right now, so the machine would look broken
	}
	inv := e.scanMachine(ctx, e.log)
	if ctx.Err() != nil {
		return
	}
	last := e.lastScan.Load()
	news := last == nil || last.digest != scanDigestOf(inv).digest
	if !news && last.unknown && time.Since(last.at) < e.settings().Duration(api.SettingAgentScan) {
		return
	}
	e.recordScan(ctx, inv)
	if err := e.journal.ReportScan(inv); err != nil {
		e.lastScan.Store(last)
		e.log.Warn("scan not reported", telemetry.KeyError, err)
		return
	}
	if news {
		logScan(e.log, inv)
		e.requestPoll()
	}
}
