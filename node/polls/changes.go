package polls

import (
	"cmp"
	"context"
	"net"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/waits"
	"redflag/node/nodes"
	"redflag/node/sites"
	"redflag/p2p/peers"
)

// maxChanges is the number of announcements that one poll can replicate. The others follow with the next.
const maxChanges = 8

// turnSite returns the site in which an agent takes turns: that of package sites, or where that knows no network,
// the address that it polls from. If the machine runs a voting node, turnSite asks the other voters whether they are up.
func (pl *Polls) turnSite(ctx context.Context, agent *api.Agent, addr string, req *request) state.Site {
	site, located := pl.sites.ForTurns(agent)
	if !located {
		host, _, _ := net.SplitHostPort(addr)
		site = state.Site{Name: cmp.Or(agent.Labels[sites.Label], peers.SiteOf(addr), host)}
	}
	if pl.replica.State().Level() <= state.Floor { // the entries of that level have only the name
		return state.Site{Name: site.Name, Machines: site.Machines}
	}
	machine := nodes.Machine{ID: req.Trust.Machine, From: addr} // the agent may have enrolled without an ID
	if req.Link != nil {
		machine.Addrs = req.Link.Addrs
	}
	if others := pl.nodes.VotersBeside(ctx, machine); len(others) > 0 {
		site.Voter, site.Absent = true, pl.nodes.FirstAbsent(ctx, others)
	}
	return site
}

// takeChanges replicates the announcements of an agent, and tells it which commands may proceed, must
// wait or are over. soon is true if a command waits for a turn that will be free soon.
func (pl *Polls) takeChanges(ctx context.Context, g *gate, site state.Site, progress []api.Progress, resp *api.PollResponse) (soon bool, err error) {
	budget := maxChanges
	for _, p := range progress {
		refusal := pl.refusal(g, p.CommandID)
		if p.Change == nil && p.Waiting == "" { // one that is downloading must know of a stop before it loses its link
			if why := cmp.Or(pl.replica.State().Verdict(p.CommandID, nil), refusal); why.Code != "" {
				resp.Waiting = append(resp.Waiting, waits.Of(p.CommandID, why))
			}
			continue
		}
		s := pl.replica.State().ClearanceOf(p.CommandID, site)
		s.Stopped = cmp.Or(s.Stopped, refusal, pl.asksTooEarly(g, &p))
		change, reason := s.AnswerAnnouncement(p.Change)
		if change != nil && budget > 0 {
			budget--
			entry := state.AnnounceChange{
				AgentID: g.seen.AgentID, CommandID: p.CommandID, Phase: change.Phase, Asks: change.Asks,
				Site: site.Name, SiteSize: site.Size, Voter: site.Voter,
			}
			res, err := pl.replica.Cluster.Propose(ctx, state.TypeAnnounceChange, entry)
			if err != nil {
				return false, err
			}
			// After a refusal the same response cancels the command, or leases it again after a restore of the
			// cluster. If another agent was quicker to take the turn, this one hears that below.
			s = pl.replica.State().ClearanceOf(p.CommandID, site)
			granted := res.Err() == nil && change == p.Change && !s.Over
			if granted || !change.Asks {
				resp.Proceed = append(resp.Proceed, p.CommandID)
			} else if reason.Code == "" {
				reason = cmp.Or(s.Stopped, s.NoTurn)
			}
		}
		soon = soon || reason.Code == waits.Turn
		if s.Over {
			resp.GiveBack = append(resp.GiveBack, p.CommandID)
		} else if reason.Code != "" {
			resp.Waiting = append(resp.Waiting, waits.Of(p.CommandID, reason))
		}
	}
	return soon, nil
}

// holdForTurns removes the commands whose turn has not come, for an agent that does not ask before it changes.
func (pl *Polls) holdForTurns(due []api.Command, site state.Site) (sent []api.Command, waiting []api.Waiting) {
	sent = slices.DeleteFunc(due, func(c api.Command) bool {
		reason := pl.replica.State().Verdict(c.ID, &site)
		if reason.Code != "" {
			waiting = append(waiting, waits.Of(c.ID, reason))
		}
		return reason.Code != ""
	})
	return sent, waiting
}

// explainWaits returns why the commands of an agent wait, for operators. waiting has the reasons of the node. A
// stop and a broken neighbour come before those and before the agent's own, because a window opens by itself.
func (pl *Polls) explainWaits(g *gate, waiting []api.Waiting, progress []api.Progress, site state.Site) []api.Waiting {
	for i, w := range waiting {
		if why := pl.replica.State().Verdict(w.CommandID, &site); why.EndsBy == api.EndsByPerson {
			waiting[i] = waits.Of(w.CommandID, why)
		}
	}
	for _, p := range progress {
		if p.Waiting == "" {
			continue
		}
		why := pl.replica.State().Verdict(p.CommandID, &site)
		if why.EndsBy != api.EndsByPerson && g.updateOnly() {
			if refusal := pl.refusal(g, p.CommandID); refusal.Code != "" { // the agent may repeat it without its code
				waiting = append(waiting, waits.Of(p.CommandID, refusal))
				continue
			}
		}
		repeated := why.Code != "" && (why.Code == p.Code || why.Reason == p.Waiting) // the agent has only the words
		if repeated || why.EndsBy == api.EndsByPerson {
			waiting = append(waiting, waits.Of(p.CommandID, why))
		}
	}
	return waiting
}

// makeWay keeps the waves of an agent from waiting for ever for its broken neighbours.
func (pl *Polls) makeWay(ctx context.Context, seen *api.Presence) error {
	for _, w := range seen.Waiting {
		if w.Code != waits.Broken {
			continue
		}
		rollout, _, _ := api.SplitCommandID(w.CommandID)
		entry := state.MakeWay{Rollout: rollout, AgentID: seen.AgentID, Neighbour: w.Machine}
		if !pl.replica.State().WouldMakeWay(entry) {
			continue
		}
		if _, err := pl.replica.Cluster.Propose(ctx, state.TypeMakeWay, entry); err != nil {
			return err
		}
	}
	return nil
}
