package polls

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/waits"
)

// openings has a function for each command, by its ID, that cannot go ahead at this time of day. The function
// reports whether it can at another time.
type openings map[string]func(time.Time) bool

// gate decides which commands one poll gets.
type gate struct {
	seen     *api.Presence
	settings api.Settings
	// followsTerms says that the agent checks again before it changes the machine, so that it can fetch ahead.
	followsTerms bool
	// hasOldForms says that the settings of the agent are those of waits.OldSettings.
	hasOldForms bool
	restarts    func(kind api.Kind, artifact, version string) api.RebootPolicy
	// hasForeignSource is that of state.Machine.
	hasForeignSource func(agentID, set string) bool
	timed            openings
}

// closed is a state.Gate. A command waits until the machine is ready and its calendar is open.
func (g *gate) closed(c *api.Command, plan *api.Plan, payload int64) api.Wait {
	c.Windows = g.windowsFor(plan)
	calendar, readiness := g.calendar(c.Kind, plan), g.seen.Readiness
	why := calendar.Closed(g.seen.LastPoll)
	if why.Code != "" {
		g.timed[c.ID] = calendar.Open
	} else if g.followsTerms && readiness != nil && readiness.WindowOpen != nil && !*readiness.WindowOpen {
		g.timed[c.ID] = func(time.Time) bool { return false } // the agent polls when its own window opens
	}
	switch blind := g.isBlind(plan); {
	case g.wouldCrossRelease(c):
		g.timed[c.ID] = func(time.Time) bool { return false }
		return waits.Because(waits.Unsupported, crossesRelease)
	case blind && g.needsCalendar(c, plan):
		g.timed[c.ID] = func(time.Time) bool { return false } // an upgraded agent polls at once
		return waits.For(waits.Unsupported)
	case plan.FetchAhead && g.followsTerms && c.Kind.ChangesMachine() && !blind:
		return waits.AtGates(api.Gates{DiskFree: plan.Gates.DiskFree}, unblocked(readiness, func(api.Blocked) bool { return true }), payload)
	case why.Code != "":
		return why
	}
	enforced := func(b api.Blocked) bool {
		return b.Gate == api.GateHold && (g.followsTerms || !c.Kind.ChangesMachine())
	}
	return waits.AtGates(plan.Gates, unblocked(readiness, enforced), payload)
}

// calendar leaves out the machine's own windows: its readiness says whether they are open by its own clock.
func (g *gate) calendar(kind api.Kind, plan *api.Plan) *waits.Calendar {
	return waits.NewCalendar(kind, plan.Urgent, plan.Windows, g.settings, api.Machine{Zone: g.seen.Machine.Zone})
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
