package polls

import (
	"cmp"
	"slices"

	"redflag/api"
	"redflag/internal/protocol"
	"redflag/internal/waits"
)

// An agent below protocol.Calendars gets windows that it knows, which are open more often than the real ones. The node
// makes up for that: it sends the command only while the real calendar is open, and the agent must ask before it begins.

// isBlind reports whether the agent does not know the real calendar of a rollout.
func (g *gate) isBlind(plan *api.Plan) bool {
	return g.seen.Protocol < protocol.Calendars && (waits.HasNewWindows(plan.Windows) || waits.HasNewWindows(plan.FetchWindows) || waits.HasNewForms(g.settings))
}

// needsCalendar reports whether a command has a step for which an agent does not ask: a restart after its install, or a download
// in a window.
func (g *gate) needsCalendar(c *api.Command, plan *api.Plan) bool {
	return waits.HasNewWindows(plan.FetchWindows) || (c.Kind != api.KindReboot && g.restarts(c.Kind, c.Artifact, cmp.Or(c.Undoes, c.Version)) != api.RebootNever)
}

// windowsFor returns the windows of a rollout in a form that the agent knows. One of protocol.First gets those in which
// it may restart, and monthly ones as weekly ones.
func (g *gate) windowsFor(plan *api.Plan) string {
	if g.seen.Protocol >= protocol.Calendars {
		return api.FormatWindows(plan.Windows)
	}
	windows := waits.OldWindows(plan.Windows)
	if !g.followsTerms {
		ofSettings, _ := waits.OldSettings(g.settings).Windows(api.SettingWindows)
		if len(windows) == 0 && slices.ContainsFunc(ofSettings, func(w api.Window) bool { return w.Week != 0 }) {
			windows = ofSettings
		}
		for i := range windows {
			windows[i].Week = 0
		}
	}
	return api.FormatWindows(windows)
}

// outside returns why an agent that does not know the real calendar must not begin a command that it has, if it must not.
func (pl *Polls) outside(g *gate, commandID string) api.Wait {
	if g.seen.Protocol >= protocol.Calendars {
		return api.Wait{}
	}
	rolloutID, _, _ := api.SplitCommandID(commandID)
	if kind, plan, ok := pl.replica.State().PlanOf(rolloutID); ok && kind.ChangesMachine() && g.isBlind(&plan) {
		return g.calendar(kind, &plan).Closed(g.seen.LastPoll)
	}
	return api.Wait{}
}

// mustAsk makes such an agent begin its new commands only with a node's answer.
func (pl *Polls) mustAsk(g *gate, sent []api.Command) {
	for _, c := range sent {
		if _, plan, ok := pl.replica.State().PlanOf(c.RolloutID); ok && c.Terms != nil && g.isBlind(&plan) {
			c.Terms.AloneUntil, c.Terms.FetchAhead = c.CreatedAt, false
		}
	}
}

// settingsFor returns the settings of an agent in a form that it knows.
func settingsFor(seen *api.Presence, settings api.Settings) *api.AgentSettings {
	if seen.Protocol < protocol.Calendars {
		settings = waits.OldSettings(settings)
	}
	return new(api.NewAgentSettings(settings))
}
