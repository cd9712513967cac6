package polls

import (
	"cmp"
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
	// followsTerms says that the agent checks again before it changes the machine, so that it can fetch ahead.
	followsTerms bool
	// hasOldForms says that the settings of the agent are those of waits.OldSettings.
	hasOldForms bool
	reboots     func(kind api.Kind, artifact, version string) api.RebootPolicy
	// restartsServices is that of metadata.Metadata.
	restartsServices func(artifact, version string) []string
	// isPlainFile is that of metadata.Metadata.
	isPlainFile func(artifact, version string) bool
	// hasForeignSource, isUpgrade and excludedIn are those of state.Machine.
	excludedIn       func(agentID, set string) string
	hasForeignSource func(agentID, set string) bool
	isUpgrade        func(set string) bool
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
	c.Windows = g.windowsFor(plan)
	if payload > 0 && g.storesOnce(c) {
		payload = (payload + 1) / 2 // the gate asks for room for two copies
	}
	calendar, readiness := g.calendar(c.RolloutID, c.Kind, plan), g.seen.Readiness
	why := calendar.Closed(g.seen.LastPoll)
	ownWindowClosed := g.followsTerms && readiness != nil && readiness.WindowOpen != nil && !*readiness.WindowOpen
	if why.Code != "" {
		g.timed[c.ID] = calendar.Open
	} else if ownWindowClosed {
		g.timed[c.ID] = func(time.Time) bool { return false } // the agent polls when its own window opens
	}
	tooOld := g.wouldIgnoreExclusion(c.Kind, c.Artifact, c.Version)
	switch {
	case tooOld.Code != "":
		g.timed[c.ID] = func(time.Time) bool { return false }
		return tooOld
	case g.wouldRejectUpgrade(c):
		g.timed[c.ID] = func(time.Time) bool { return false }
		return waits.Because(waits.Unsupported, rejectsUpgrade)
	case g.wouldCrossRelease(c):
		g.timed[c.ID] = func(time.Time) bool { return false }
		return waits.Because(waits.Unsupported, crossesRelease)
	case g.wouldNotRestart(c):
		g.timed[c.ID] = func(time.Time) bool { return false }
		return waits.Because(waits.Unsupported, cannotRestart(g.restartsServices(c.Artifact, c.Version)))
	case g.isBlind(plan) && g.needsCalendar(c, plan):
		g.timed[c.ID] = func(time.Time) bool { return false } // an upgraded agent polls at once
		return waits.For(waits.Unsupported)
	case plan.FetchAhead && g.followsTerms && c.Kind.ChangesMachine() && !g.decidesAlone(c.RolloutID, plan):
		return g.closedForDownload(plan, payload)
	case (waits.IsCalendar(why.Code) || why.Code == "" && ownWindowClosed) && g.mayDownloadEarly(c, plan):
		g.early = append(g.early, c.ID)
		return g.closedForDownload(plan, payload)
	case why.Code != "":
		return why
	}
	enforced := func(b api.Blocked) bool {
		return b.Gate == api.GateHold && (g.followsTerms || !c.Kind.ChangesMachine())
	}
	return waits.AtGates(plan.Gates, unblocked(readiness, enforced), payload)
}

// closedForDownload returns why a machine cannot download a command, for an agent that checks all else before its change.
func (g *gate) closedForDownload(plan *api.Plan, payload int64) api.Wait {
	return waits.AtGates(api.Gates{DiskFree: plan.Gates.DiskFree}, unblocked(g.seen.Readiness, func(api.Blocked) bool { return true }), payload)
}

// storesOnce reports whether the machine installs the payload of a command without making a copy of it.
func (g *gate) storesOnce(c *api.Command) bool {
	return g.seen.Protocol >= protocol.StoresOnce && g.seen.Machine.OS == "linux" && g.isPlainFile(c.Artifact, c.Version)
}

// calendar leaves out the machine's own windows: its readiness says whether they are open by its own clock.
func (g *gate) calendar(rolloutID string, kind api.Kind, plan *api.Plan) *waits.Calendar {
	return g.calendarOf(api.Machine{Zone: g.seen.Machine.Zone}, rolloutID, kind, plan)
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
func (g *gate) decidesAlone(rolloutID string, plan *api.Plan) bool {
	return g.binding[rolloutID] != "" || g.isBlind(plan)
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

// outside returns why an agent that does not know the real calendar must not begin a command that it has, if it must not.
func (pl *Polls) outside(g *gate, commandID string) api.Wait {
	if g.seen.Protocol >= protocol.Calendars && !g.hasOldForms && len(g.binding) == 0 {
		return api.Wait{}
	}
	rolloutID, _, _ := api.SplitCommandID(commandID)
	if kind, plan, ok := pl.replica.State().PlanOf(rolloutID); ok && kind.ChangesMachine() && (g.hasOldForms || g.decidesAlone(rolloutID, &plan)) {
		return g.calendar(rolloutID, kind, &plan).Closed(g.seen.LastPoll)
	}
	return api.Wait{}
}

// stopsOld returns why an agent that has a command already must not begin it, for a reason that it cannot know.
func (pl *Polls) stopsOld(g *gate, commandID string) api.Wait {
	if g.seen.Protocol >= protocol.Exclusions {
		return pl.outside(g, commandID)
	}
	set := pl.replica.State().SetOfCommand(commandID)
	if set == "" {
		return pl.outside(g, commandID)
	}
	return cmp.Or(g.wouldIgnoreExclusion(api.KindInstall, api.PatchesArtifact, set), pl.outside(g, commandID))
}

// mustAsk makes such an agent begin its new commands only with a node's answer. Any agent needs one for a command that
// it gets before its window.
func (pl *Polls) mustAsk(g *gate, sent []api.Command) {
	for i, c := range sent {
		if slices.Contains(g.early, c.ID) && c.Terms != nil {
			sent[i].Announce = api.AnnounceAsk
			c.Terms.DownloadEarly = true
		}
		if _, plan, ok := pl.replica.State().PlanOf(c.RolloutID); ok && c.Terms != nil && g.decidesAlone(c.RolloutID, &plan) {
			c.Terms.AloneUntil, c.Terms.FetchAhead = c.CreatedAt, false
		}
	}
}
