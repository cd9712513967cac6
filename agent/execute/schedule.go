package execute

import (
	"context"
	"math/rand/v2"
	"time"

	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/telemetry"
)

const (
	// scanDelay is the minimum time between the agent's start and a scheduled scan; the maximum is twice
	// as long. The spread is needed because the machines of a site often start together.
	scanDelay = 10 * time.Minute
	// scanRetry is the time after which a scheduled scan that got no result is repeated. The agent
	// also reads the clock this often, because timers stop while a machine sleeps.
	scanRetry = time.Hour
	// prunePause is the time between two removals of expired downloads.
	prunePause = 24 * time.Hour
)

// schedule decides when the agent scans without a command.
type schedule struct {
	since     time.Time     // the agent's start, or its last scheduled scan
	pause     time.Duration // minimum time until the next scan
	refreshed bool          // the lists are ready for the next scan
}

func newSchedule() schedule { return schedule{since: time.Now(), pause: scanDelay + rand.N(scanDelay)} }

// wait returns the time until the next scan. last is the time of the last scan that got a result.
func (s schedule) wait(now, last time.Time, interval time.Duration) time.Duration {
	wait := min(s.pause, interval) - now.Sub(s.since)
	if last.After(now) { // the clock was wrong
		return wait
	}
	return max(wait, last.Add(interval).Sub(now))
}

// runRoutine does the work without a command until ctx ends: scheduled scans, and the removal of
// downloads whose retry has not come.
func (e *Executor) runRoutine(ctx context.Context) {
	for pruned := time.Now(); ctx.Err() == nil; {
		news, wait := e.nextNews(), scanRetry
		if interval := e.settings().Duration(api.SettingAgentScan); interval > 0 {
			last, _ := e.journal.LastScan() // an unreadable time counts as never scanned
			wait = min(wait, e.scans.wait(time.Now(), last, max(interval, time.Second)))
		}
		if time.Since(pruned) >= prunePause {
			pruned = time.Now()
			e.prunePayloads()
		}
		if wait <= 0 && !e.scans.refreshed {
			e.refreshLists(ctx, e.log, e.refreshPause(ctx), false)
			e.scans.refreshed = true
		}
		if wait > 0 {
			sleep(ctx, news, time.Now().Add(wait))
		} else if e.whileStill(nil, func() error { e.scheduledScan(ctx); return nil }) == nil {
			e.scans = schedule{since: time.Now(), pause: scanRetry}
		} else {
			sleep(ctx, news, time.Time{})
		}
	}
}

// refreshPause returns the least time between two refreshes of package lists without a command. On a metered
// link it is as long as the lists allow, unless they come as deltas.
func (e *Executor) refreshPause(ctx context.Context) time.Duration {
	if metered := e.system.LinkMetered(ctx); (metered == nil || !*metered) && !e.link.Limited() {
		return packages.RefreshPause
	}
	choice := deltaproto.Choice{Mode: e.settings().Get(api.SettingAgentDeltas)}
	origins, _ := api.ParseOrigins(e.settings().Get(api.SettingMirrorOrigins)) // a value of a later version allows nothing
	if choice.Pays(0, 0, 0) && e.system.HasListDeltas(ctx, origins) {
		return packages.RefreshPause
	}
	return api.EvidenceLife - 2*24*time.Hour
}

// scheduledScan scans the machine and reports the result. Only news is logged and gets a poll of its own: an
// unchanged result waits for the next poll, and a scan that keeps failing is reported once per interval.
func (e *Executor) scheduledScan(ctx context.Context) {
	if locked := e.system.PackageLocked(); locked != nil && *locked {
		return // packages are partly installed right now, so the machine would look broken
	}
	inv := e.survey(ctx, e.log)
	if ctx.Err() != nil {
		return
	}
	last := e.lastScan.Load()
	news := last == nil || last.digest != outcomeOf(inv).digest
	if !news && last.unknown && time.Since(last.at) < e.settings().Duration(api.SettingAgentScan) {
		return
	}
	e.scanned(ctx, inv)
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
