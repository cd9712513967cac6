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
		c.Windows = api.FormatWindows(plan.Windows)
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
		return plan.Gates.Closed(unblocked(readiness, func(b api.Blocked) bool { return b.Gate == api.GateHold }), payload)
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
