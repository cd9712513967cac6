package polls

import (
	"redflag/api"
	"redflag/internal/wire/protocol"
)

// A node normally allows an install by sending its command in the machine's window. With api.Plan.DownloadEarly it sends
// the command before that. The agent must then ask before it begins, and the node checks the window when it answers.

// downloadsEarly reports whether the agent follows api.Plan.DownloadEarly in a rollout.
func (g *gate) downloadsEarly(kind api.Kind, plan *api.Plan) bool {
	return plan.DownloadEarly && !plan.FetchAhead && kind == api.KindInstall && g.followsTerms && g.seen.Protocol >= protocol.EarlyDownloads
}

// mayDownloadEarly reports whether the agent gets a command although its calendar is closed. A metered machine does not
// pay early for a version that no wave has tested.
func (g *gate) mayDownloadEarly(c *api.Command, plan *api.Plan) bool {
	if !g.downloadsEarly(c.Kind, plan) || g.decidesAlone(c.RolloutID, plan) {
		return false
	}
	r := g.seen.Readiness
	metered := g.hasDataCap || r != nil && r.Metered != nil && *r.Metered
	return !metered || !g.awaitsFirstWave(c.RolloutID)
}

// asksTooEarly returns why an agent that asks to begin such an install must wait, if the calendar is closed by the
// node's clock.
func (pl *Polls) asksTooEarly(g *gate, p *api.Progress) api.Wait {
	if c := p.Change; c == nil || !c.Asks || c.Phase == api.PhaseQueued || c.Phase == api.PhaseWaiting {
		return api.Wait{}
	}
	rolloutID, _, _ := api.SplitCommandID(p.CommandID)
	kind, plan, ok := pl.replica.State().PlanOf(rolloutID)
	if !ok || !g.downloadsEarly(kind, &plan) {
		return api.Wait{}
	}
	calendar := g.calendar(rolloutID, kind, &plan)
	why := calendar.Closed(g.seen.LastPoll)
	if why.Code != "" {
		g.timed[p.CommandID] = calendar.Open
	}
	return why
}
