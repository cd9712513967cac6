package polls

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

// openings has a function for each command, by its ID, that cannot go ahead at this time of day. The function
// reports whether it can at another time.
type openings map[string]func(time.Time) bool

// gate returns a function that tells why a command is not sent yet, or returns an empty string. A
// command waits until the machine is ready and all its maintenance windows are open. The agent checks again
// before it changes the machine, so one that follows the terms of its commands can fetch ahead.
func gate(readiness *api.Readiness, settings api.Settings, followsTerms bool, now time.Time, timed openings) state.Gate {
	return func(c *api.Command, plan *api.Plan, payload int64) string {
		own, ok := settings.Windows(api.SettingWindows)
		if c.Windows = api.FormatWindows(plan.Windows); !followsTerms {
			c.Windows = forEarlierAgent(plan.Windows, own)
		}
		windows, kind, urgent := plan.Windows, c.Kind, plan.Urgent
		closed := func(at time.Time) string {
			if !api.WindowsOpen(windows, at) {
				return "the maintenance window of the rollout is closed"
			}
			if !kind.OnlyReads() && (!ok || !api.WindowsOpen(own, at)) {
				return "the maintenance window of the agent is closed"
			}
			return settings.Frozen(kind, urgent, at)
		}
		why := closed(now)
		if why != "" {
			timed[c.ID] = func(at time.Time) bool { return closed(at) == "" }
		} else if followsTerms && readiness != nil && readiness.WindowOpen != nil && !*readiness.WindowOpen {
			timed[c.ID] = func(time.Time) bool { return false } // the agent polls when its own window opens
		}
		if plan.FetchAhead && followsTerms && c.Kind.ChangesMachine() {
			return api.Gates{DiskFree: plan.Gates.DiskFree}.Closed(unblocked(readiness, func(api.Blocked) bool { return true }), payload)
		}
		if why != "" {
			return why
		}
		enforced := func(b api.Blocked) bool { return b.Gate == api.GateHold && (followsTerms || !c.Kind.ChangesMachine()) }
		return plan.Gates.Closed(unblocked(readiness, enforced), payload)
	}
}

// unblocked returns a machine's readiness without the blocks that its agent enforces itself.
func unblocked(r *api.Readiness, enforced func(api.Blocked) bool) *api.Readiness {
	if r == nil {
		return nil
	}
	rest := *r
	rest.Blocked = slices.DeleteFunc(slices.Clone(r.Blocked), enforced)
	return &rest
}

// forEarlierAgent returns the windows in which an agent of an earlier version may restart. It ignores a list that
// has a monthly window, so it gets such a window as a weekly one.
func forEarlierAgent(ofRollout, ofSettings []api.Window) string {
	windows := slices.Clone(ofRollout)
	if len(windows) == 0 && slices.ContainsFunc(ofSettings, func(w api.Window) bool { return w.Week != 0 }) {
		windows = slices.Clone(ofSettings)
	}
	for i := range windows {
		windows[i].Week = 0
	}
	return api.FormatWindows(windows)
}
