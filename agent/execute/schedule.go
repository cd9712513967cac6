package execute

import (
	"context"
	"math/rand/v2"
	"time"

	"redflag/api"
	"redflag/internal/telemetry"
)

const (
	// scanDelay is the minimum time between the agent's start and a scheduled scan; the maximum is twice
	// as long. The spread is needed because the machines of a site often start together.
	scanDelay = 10 * time.Minute
	// scanRetry is the time after which a scheduled scan that got no result is repeated. The agent
	// also reads the clock this often, because timers stop while a machine sleeps.
	scanRetry = time.Hour
)

// schedule decides when the agent scans without a command.
type schedule struct {
	since time.Time     // the agent's start, or its last scheduled scan
	pause time.Duration // minimum time until the next scan
}

func newSchedule() schedule { return schedule{time.Now(), scanDelay + rand.N(scanDelay)} }

// wait returns the time until the next scan. last is the time of the last scan that got a result.
func (s schedule) wait(now, last time.Time, interval time.Duration) time.Duration {
	wait := min(s.pause, interval) - now.Sub(s.since)
	if last.After(now) { // the clock was wrong
		return wait
	}
	return max(wait, last.Add(interval).Sub(now))
}

// idle scans the machine if a scan is due. Otherwise it waits until there may be something to do.
func (e *Executor) idle(ctx context.Context) {
	wait := scanRetry
	if interval := e.scanInterval(); interval > 0 {
		last, _ := e.journal.LastScan() // an unreadable time counts as never scanned
		wait = min(wait, e.scans.wait(time.Now(), last, max(interval, time.Second)))
	}
	if wait <= 0 {
		e.scheduledScan(ctx)
		e.scans = schedule{time.Now(), scanRetry}
		return
	}
	select {
	case <-ctx.Done():
	case <-e.wake:
	case <-time.After(wait):
	}
}

func (e *Executor) scanInterval() time.Duration {
	if e.settings == nil {
		return 0
	}
	return e.settings().Duration(api.SettingAgentScan)
}

// scheduledScan scans the machine and reports the result.
func (e *Executor) scheduledScan(ctx context.Context) {
	if locked := e.system.PackageLocked(); locked != nil && *locked {
		return // packages are partly installed right now, so the machine would look broken
	}
	inv := e.inventory(ctx, e.log)
	if ctx.Err() != nil {
		return
	}
	logScan(e.log, inv)
	if err := e.journal.ReportScan(inv); err != nil {
		e.log.Warn("scan not reported", telemetry.KeyError, err)
		return
	}
	e.onFinish()
}
