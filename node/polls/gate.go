package polls

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

// gate returns a function that tells why a command is not sent yet, or returns an empty string. A
// command waits until the machine is ready and all its maintenance windows are open. The agent checks again
// before it changes the machine, so one that follows the terms of its commands can fetch ahead.
func gate(readiness *api.Readiness, settings api.Settings, followsTerms bool, now time.Time) state.Gate {
	own, ok := settings.Windows(api.SettingWindows)
	open := ok && api.WindowsOpen(own, now)
	return func(c *api.Command, plan *api.Plan, payload int64) string {
		if c.Windows = api.FormatWindows(plan.Windows); !followsTerms {
			c.Windows = forEarlierAgent(plan.Windows, own)
		}
		if plan.FetchAhead && followsTerms && c.Kind.ChangesMachine() {
			return api.Gates{DiskFree: plan.Gates.DiskFree}.Closed(unblocked(readiness, func(api.Blocked) bool { return true }), payload)
		}
		if !api.WindowsOpen(plan.Windows, now) {
			return "the maintenance window of the rollout is closed"
		}
		if !open && !c.Kind.OnlyReads() {
			return "the maintenance window of the agent is closed"
		}
		if why := settings.Frozen(c.Kind, plan.Urgent, now); why != "" {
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
