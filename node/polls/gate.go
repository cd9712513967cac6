package polls

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
)

// openings has a function for each command, by its ID, that cannot go ahead at this time of day. The function
// reports whether it can at another time.
type openings map[string]func(time.Time) bool

// gate decides which commands one poll gets.
type gate struct {
	seen     *api.Presence
	settings api.Settings
	// isPlainFile is that of metadata.Metadata.
	isPlainFile func(artifact, version string) bool
	// isIrreversible is that of state.Machine.
	isIrreversible func(artifact, version string) bool
	// onTrial is the result of updateOnTrial.
	onTrial string
	// binding is the result of state.Machine.BindingFreezes.
	binding map[string]string
	timed   openings
	// hasDataCap says that the agent's site has one, and awaitsFirstWave is that of state.Machine.
	hasDataCap      bool
	awaitsFirstWave func(rolloutID string) bool
	// expiryOf is that of state.Machine, and nextOpenings is shared by all polls.
	expiryOf     func(rolloutID string) time.Time
	nextOpenings *nextOpenings
	// early has the IDs of the commands that pass the gate only to be downloaded.
	early []string
}

// closed is a state.Gate. A command waits until the machine is ready and its calendar is open.
func (g *gate) closed(c *api.Command, plan *api.Plan, payload int64) api.Wait {
	if why := g.tooOld(c); why.Code != "" {
		g.timed[c.ID] = func(time.Time) bool { return false } // an updated agent polls at once
		return why
	}
	if g.onTrial != "" {
		return waits.Because(waits.Behind, "behind "+g.onTrial)
	}
	if g.updateOnly() {
		plan = planForUpdate(*plan, g.seen.Readiness)
	} else {
		c.Windows = api.FormatWindows(plan.Windows)
	}
	if payload > 0 && g.storesOnce(c) {
		payload = (payload + 1) / 2 // the gate asks for room for two copies
	}
	calendar, readiness := g.calendar(c.RolloutID, c.Kind, plan), waits.ReadinessFor(c.Kind, g.seen.Readiness)
	why := calendar.Closed(g.seen.LastPoll)
	ownWindowClosed := g.announces() && readiness != nil && readiness.WindowOpen != nil && !*readiness.WindowOpen
	if why.Code != "" {
		g.timed[c.ID] = calendar.Open
	} else if ownWindowClosed {
		g.timed[c.ID] = func(time.Time) bool { return false } // the agent polls when its own window opens
	}
	switch {
	case plan.FetchAhead && c.Kind.ChangesMachine() && !g.decidesAlone(c.RolloutID):
		return closedForDownload(plan, readiness, payload)
	case (waits.IsCalendar(why.Code) || why.Code == "" && ownWindowClosed) && g.mayDownloadEarly(c, plan):
		g.early = append(g.early, c.ID)
		return closedForDownload(plan, readiness, payload)
	case why.Code != "":
		return why
	}
	enforced := func(b api.Blocked) bool { return b.Gate == api.GateHold && g.announces() }
	return waits.AtGates(plan.Gates, unblocked(readiness, enforced), payload)
}

// tooOld returns the wait of a command that the agent would not carry out correctly, or no wait.
func (g *gate) tooOld(c *api.Command) api.Wait {
	why := waits.TooOld(c.Kind, g.seen.Protocol)
	if why.Code == "" && c.Kind == api.KindInstall && !protocol.KeepsIrreversible(g.seen.Protocol) && g.isIrreversible(c.Artifact, c.Version) {
		return waits.Because(waits.Unsupported, "the agent is too old for a version with --no-rollback, and might undo it; update it: redflag agents update")
	}
	return why
}

// closedForDownload returns why a machine cannot download a command, for an agent that checks all else before its change.
func closedForDownload(plan *api.Plan, readiness *api.Readiness, payload int64) api.Wait {
	return waits.AtGates(api.Gates{DiskFree: plan.Gates.DiskFree}, unblocked(readiness, func(api.Blocked) bool { return true }), payload)
}

// storesOnce reports whether the machine installs the payload of a command without making a copy of it.
func (g *gate) storesOnce(c *api.Command) bool {
	return !g.updateOnly() && g.seen.Machine.OS == "linux" && g.isPlainFile(c.Artifact, c.Version)
}

// calendar leaves out the machine's own windows: its readiness says whether they are open by its own clock.
func (g *gate) calendar(rolloutID string, kind api.Kind, plan *api.Plan) *waits.Calendar {
	return g.calendarOf(api.Machine{Zone: waits.ZoneOf(g.seen)}, rolloutID, kind, plan)
}

func (g *gate) calendarOf(machine api.Machine, rolloutID string, kind api.Kind, plan *api.Plan) *waits.Calendar {
	liftEnd := waits.LiftEnd(plan, g.seen.Protocol)
	if freezes, bound := g.binding[rolloutID]; bound {
		values := map[api.SettingKey]string{api.SettingWindows: g.settings.Get(api.SettingWindows), api.SettingFreeze: freezes}
		return waits.NewCalendar(kind, false, plan.Windows, api.Settings{Values: values}, machine).IgnoreWindows(liftEnd)
	}
	return waits.NewCalendar(kind, plan.Urgent, plan.Windows, g.settings, machine).IgnoreWindows(liftEnd)
}

// decidesAlone reports whether only the node knows the calendar of a rollout. Agents let an urgent one pass every freeze.
func (g *gate) decidesAlone(rolloutID string) bool {
	return g.binding[rolloutID] != "" || g.updateOnly()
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

// refusal returns why an agent must not begin a command that it holds, for a reason that only the node knows.
func (pl *Polls) refusal(g *gate, commandID string) api.Wait {
	rolloutID, _, _ := api.SplitCommandID(commandID)
	if why := pl.tooOldFor(g.seen, commandID); why.Code != "" || !g.decidesAlone(rolloutID) {
		return why
	}
	kind, plan, ok := pl.replica.State().PlanOf(rolloutID)
	if !ok || !kind.ChangesMachine() {
		return api.Wait{}
	}
	calendar := g.calendar(rolloutID, kind, &plan)
	why := calendar.Closed(g.seen.LastPoll)
	if why.Code != "" {
		g.timed[commandID] = calendar.Open
	}
	return why
}

// mustAsk makes an agent begin a new command only with a node's answer, if it gets the command before its window, or only
// the node knows its calendar.
func (g *gate) mustAsk(sent []api.Command) {
	for i, c := range sent {
		if c.Terms == nil {
			continue
		}
		if slices.Contains(g.early, c.ID) {
			sent[i].Announce = api.AnnounceAsk
			c.Terms.DownloadEarly = true
		}
		if g.decidesAlone(c.RolloutID) {
			c.Terms.AloneUntil, c.Terms.FetchAhead = c.CreatedAt, false
		}
		if g.updateOnly() {
			c.Terms.FetchWindows, c.Terms.Gates = "", planForUpdate(api.Plan{Gates: c.Terms.Gates}, g.seen.Readiness).Gates
		}
	}
}
