package soak

import (
	"context"
	"time"

	"redflag/agent/host/workloads"
)

// Recovery finds out whether a machine works again after a change has broken it. It is not safe for concurrent use.
type Recovery struct {
	good      int            // looks in a row
	restarts  map[string]int // at the previous look
	restarted time.Time
}

// Look looks at the machine of a failed soak once. The machine works if two looks in a row find that the checks pass, and that
// all runs that ran before the change, with no restart for a while. Unless the change is undone, that includes what it has started.
func (r *Recovery) Look(ctx context.Context, s *Soak, undone bool) (works bool) {
	if !r.runsAgain(ctx, s, undone) || s.Check(ctx) != nil || ctx.Err() != nil {
		r.good = 0
		return false
	}
	r.good++
	return r.good > 1 && time.Since(r.restarted) >= restartDoubt
}

// IsNear reports whether the last look was the first good one, so that the next may decide.
func (r *Recovery) IsNear() bool { return r.good == 1 }

// Doubt makes the earlier looks count for nothing.
func (r *Recovery) Doubt() { r.good = 0 }

func (r *Recovery) runsAgain(ctx context.Context, s *Soak, undone bool) bool {
	before := s.Before
	if before == nil {
		before = &workloads.Record{}
	}
	now, err := before.Look(ctx, s.Machine)
	if err != nil || now.EngineErr != nil {
		return false
	}
	runs := true
	restarts := now.Restarts()
	for name, w := range now.All {
		was, known := before.Daemons[name]
		if undone && !before.Ran(name) {
			continue
		}
		last, seen := r.restarts[name]
		if !seen {
			last = was.Restarts
		}
		if known && restarts[name] > last && !before.IsUnstable(name) {
			r.restarted = time.Now()
		}
		switch before.FateOf(name, now) {
		case workloads.Fine:
		case workloads.Stopped: // one that is not enabled may have ended with a reboot, or have been disabled since
			runs = runs && !w.Enabled && (was.Enabled || s.Victims == nil || !s.Victims.Ran(name))
		default:
			runs = runs && w.Failed && before.IsUnstable(name)
		}
	}
	r.restarts = restarts
	return runs
}
