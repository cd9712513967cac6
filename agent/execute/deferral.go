package execute

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"redflag/agent/host/comeback"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/failures"
)

const (
	// fileDeferral is in the data directory while the machine owes a reboot that it has deferred.
	fileDeferral = "deferred-reboot.json"
	maxDeferral  = 1 << 20 // bytes
	// The agent looks whether the obstacles have gone after pauses that grow from firstReview to slowestReview.
	firstReview   = 5 * time.Second
	slowestReview = 2 * time.Minute
)

// deferral is a reboot that the machine has left out. It ends with the next boot.
type deferral struct {
	BootID string `json:"boot_id"`
	// Need says who wants the reboot.
	Need string `json:"need"`
	// Obstacles are those that still stand. Only another try adds one, so that a nightly backup opens no event each night.
	Obstacles comeback.Obstacles `json:"obstacles,omitempty"`
}

// describe returns api.Inventory.Reboot for a machine with this deferral. need is the reason that the scan has found, or "".
func (d *deferral) describe(need string) string {
	need = cmp.Or(need, d.Need)
	if len(d.Obstacles) == 0 {
		return need
	}
	return need + "; " + failures.RebootDeferred + d.Obstacles.String()
}

func (e *Executor) deferralPath() string { return filepath.Join(e.comeback().DataDir, fileDeferral) }

// readDeferral returns nil if there is none. A file that cannot be read counts as none, and the next deferral replaces it.
func (e *Executor) readDeferral() *deferral {
	var d deferral
	if durable.ReadJSON(e.deferralPath(), maxDeferral, &d) != nil {
		return nil
	}
	return &d
}

// recordDeferral stores that a task's reboot has met obstacles, and reports whether that is news.
func (e *Executor) recordDeferral(t *task, found comeback.Obstacles) (news bool) {
	d := deferral{Need: t.cmd.What() + " needs it", Obstacles: found}
	switch {
	case t.cmd.Kind == api.KindReboot:
		d.Need = "an operator has asked for it"
	case t.payload == api.InstallPatches:
		d.Need = "a patch set needs it"
	}
	d.BootID, _ = e.engine.Host.BootID() // without a boot ID, no reboot gets this far
	e.deferring.Lock()
	defer e.deferring.Unlock()
	if last := e.readDeferral(); last != nil && last.BootID == d.BootID && slices.Equal(last.Obstacles, found) {
		return false
	}
	if err := durable.WriteJSON(e.deferralPath(), d); err != nil {
		t.log.Warn("deferred reboot not recorded", telemetry.KeyError, err)
	}
	select {
	case e.deferred <- struct{}{}:
	default:
	}
	if t.payload != api.InstallPatches { // the report of a patch set has a scan
		e.ScanSoon()
	}
	return true
}

// reviewDeferral returns the machine's deferral without the obstacles that have gone, or nil if it has none or has rebooted.
func (e *Executor) reviewDeferral(ctx context.Context) *deferral {
	e.deferring.Lock()
	defer e.deferring.Unlock()
	d := e.readDeferral()
	if d == nil {
		return nil
	}
	var err error
	if boot, unknown := e.engine.Host.BootID(); unknown == nil && boot != d.BootID {
		d, err = nil, os.Remove(e.deferralPath())
	} else if len(d.Obstacles) > 0 {
		if left := e.comeback().Remaining(ctx, d.Obstacles); len(left) < len(d.Obstacles) && ctx.Err() == nil {
			d.Obstacles = left
			err = durable.WriteJSON(e.deferralPath(), d)
		}
	}
	if err != nil {
		e.log.Warn("deferred reboot not recorded", telemetry.KeyError, err)
	}
	return d
}

// watchDeferral asks for a scan when an obstacle has gone or the machine has rebooted, so that no view keeps showing the
// obstacle. It works until ctx ends.
func (e *Executor) watchDeferral(ctx context.Context) {
	pause := firstReview
	for ctx.Err() == nil {
		before := e.readDeferral()
		now := e.reviewDeferral(ctx)
		if before != nil && (now == nil || len(now.Obstacles) < len(before.Obstacles)) {
			e.ScanSoon()
		}
		var again time.Time
		if now != nil && len(now.Obstacles) > 0 {
			again = time.Now().Add(pause)
			pause = min(2*pause, slowestReview)
		} else {
			pause = firstReview
		}
		sleep(ctx, e.deferred, again)
	}
}
