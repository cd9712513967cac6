package polls

import (
	"slices"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
)

// An agent below protocol.AllCommands gets only its update; see docs/reference/agent-update.md. Such an agent may not know
// the forms of windows and freezes, so the node keeps its calendar: it sends the update only while that is open, and an
// agent that announces must ask again before it begins.

// updateOnly reports whether the agent gets nothing but its update.
func (g *gate) updateOnly() bool { return protocol.UpdateOnly(g.seen.Protocol) }

// announces reports whether the agent asks before it changes its machine. Otherwise the lease is its permission.
func (g *gate) announces() bool { return g.seen.Protocol >= protocol.Announcing }

// planForUpdate returns a plan without the parts that the node cannot enforce on such an agent, and the agent may not
// be able to follow. r may be nil.
func planForUpdate(plan api.Plan, r *api.Readiness) *api.Plan {
	plan.FetchAhead, plan.FetchWindows, plan.DownloadEarly = false, nil, false
	if r == nil {
		r = &api.Readiness{}
	}
	gates := &plan.Gates
	if r.DiskFree == nil {
		gates.DiskFree = 0
	}
	if r.LoadPercent == nil {
		gates.LoadPercent = 0
	}
	gates.Power = gates.Power && r.OnBattery != nil
	gates.PackageLock = gates.PackageLock && r.PackageLock != nil
	gates.Unmetered = gates.Unmetered && r.Metered != nil
	return &plan
}

// tooOldFor returns why an agent must not begin a command that it holds already, or no wait. A command for the artifact
// of its update may begin, because the agent would keep the update behind it for ever.
func (pl *Polls) tooOldFor(seen *api.Presence, commandID string) api.Wait {
	st := pl.replica.State()
	rolloutID, _, _ := api.SplitCommandID(commandID)
	kind, _, ok := st.PlanOf(rolloutID)
	why := waits.TooOld(kind, seen.Protocol)
	if !ok || why.Code == "" {
		return api.Wait{}
	}
	held, _ := st.Command(commandID)
	waitsBehind := func(c api.Command) bool { return c.Kind == api.KindUpdateAgent && c.Artifact == held.Artifact }
	if slices.ContainsFunc(st.UnfinishedCommands(seen.AgentID), waitsBehind) {
		return api.Wait{}
	}
	return why
}

// updateOnTrial returns the update that is replacing the agent's binary, or "". The poll may come from the new binary, but
// if the update fails, the old one returns and finds every command that was sent meanwhile.
func (pl *Polls) updateOnTrial(req *request) string {
	for _, id := range req.Held {
		rolloutID, _, _ := api.SplitCommandID(id)
		if kind, _, _ := pl.replica.State().PlanOf(rolloutID); kind != api.KindUpdateAgent {
			continue
		}
		notBegun := func(p api.Progress) bool {
			return p.CommandID == id && (p.Waiting != "" || p.Phase == api.PhaseDownloading)
		}
		if c, ok := pl.replica.State().Command(id); ok && !c.State.Terminal() && !slices.ContainsFunc(req.Progress, notBegun) {
			return c.What()
		}
	}
	return ""
}

// discardScans removes the scans from the poll of an agent that gets only its update, because they lack what conditions rest
// on, and may have the tokens of repositories. It returns the IDs of the reports that had nothing else.
func discardScans(req *request) (discarded []string) {
	if !protocol.UpdateOnly(req.protocol()) {
		return nil
	}
	var results []api.Report
	for _, r := range req.Reports {
		if r.Inventory = nil; r.CommandID == "" {
			discarded = append(discarded, r.ID)
		} else {
			results = append(results, r)
		}
	}
	req.Reports = results
	return discarded
}
