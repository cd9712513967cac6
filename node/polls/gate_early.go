package polls

import (
	"sync"
	"time"

	"redflag/api"
)

// A node normally allows an install by sending its command in the machine's window. With api.Plan.DownloadEarly it sends
// the command before that. The agent must then ask before it begins, and the node checks the window when it answers.

// downloadsEarly reports whether api.Plan.DownloadEarly applies to a rollout.
func downloadsEarly(kind api.Kind, plan *api.Plan) bool {
	return plan.DownloadEarly && !plan.FetchAhead && kind == api.KindInstall
}

// mayDownloadEarly reports whether the agent gets a command although its calendar is closed. A metered machine does not
// pay early for a version that no wave has tested.
func (g *gate) mayDownloadEarly(c *api.Command, plan *api.Plan) bool {
	if !downloadsEarly(c.Kind, plan) || g.decidesAlone(c.RolloutID) {
		return false
	}
	r := g.seen.Readiness
	metered := g.hasDataCap || r != nil && r.Metered != nil && *r.Metered
	if metered && g.awaitsFirstWave(c.RolloutID) {
		return false
	}
	return g.opensBeforeExpiry(c, plan)
}

// opensBeforeExpiry reports whether the machine's calendar opens before the rollout expires. Otherwise the command would
// end unused, and the agent would no longer keep its downloads. A rollout that renews itself passes after a later renewal.
func (g *gate) opensBeforeExpiry(c *api.Command, plan *api.Plan) bool {
	machine := api.Machine{Zone: g.seen.Machine.Zone}
	if machine.Zone != "" { // without the zone, only the agent knows when its own windows open
		machine.Windows = g.seen.Machine.Windows
	}
	key := calendarKey{
		rolloutID: c.RolloutID, zone: machine.Zone, ownWindows: machine.Windows,
		windows: g.settings.Get(api.SettingWindows), freezes: g.settings.Get(api.SettingFreeze),
	}
	opens, known := g.nextOpenings.get(key, g.seen.LastPoll)
	if !known {
		opens, _ = g.calendarOf(machine, c.RolloutID, c.Kind, plan).Next(g.seen.LastPoll)
		g.nextOpenings.put(key, opens)
	}
	return !opens.IsZero() && opens.Before(g.expiryOf(c.RolloutID))
}

// maxOpenings is the number of calendars that nextOpenings remembers.
const maxOpenings = 1024

// calendarKey has all that the calendar of an early download depends on.
type calendarKey struct {
	rolloutID        string
	zone, ownWindows string
	windows, freezes string
}

// nextOpenings remembers when calendars open next, because the search can go through more than a year, and many machines
// share a calendar. The zero value is ready, and safe for concurrent use.
type nextOpenings struct {
	mu sync.Mutex
	by map[calendarKey]time.Time // zero if the calendar never opens
}

// get returns the next opening of a calendar, unless that is unknown or has passed.
func (n *nextOpenings) get(key calendarKey, now time.Time) (opens time.Time, known bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	opens, known = n.by[key]
	return opens, known && (opens.IsZero() || opens.After(now))
}

func (n *nextOpenings) put(key calendarKey, opens time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.by == nil || len(n.by) >= maxOpenings {
		n.by = map[calendarKey]time.Time{}
	}
	n.by[key] = opens
}

// forget empties the memory. The ID of a deleted rollout can return with another plan.
func (n *nextOpenings) forget() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.by = nil
}

// asksTooEarly returns why an agent that asks to begin such an install must wait, if the calendar is closed by the
// node's clock.
func (pl *Polls) asksTooEarly(g *gate, p *api.Progress) api.Wait {
	if c := p.Change; c == nil || !c.Asks || c.Phase == api.PhaseQueued || c.Phase == api.PhaseWaiting {
		return api.Wait{}
	}
	rolloutID, _, _ := api.SplitCommandID(p.CommandID)
	kind, plan, ok := pl.replica.State().PlanOf(rolloutID)
	if !ok || !downloadsEarly(kind, &plan) {
		return api.Wait{}
	}
	calendar := g.calendar(rolloutID, kind, &plan)
	why := calendar.Closed(g.seen.LastPoll)
	if why.Code != "" {
		g.timed[p.CommandID] = calendar.Open
	}
	return why
}
