package poll

import (
	"context"
	"slices"
	"time"

	"redflag/agent/cluster/nodes"
	"redflag/agent/install"
	"redflag/api"
	"redflag/internal/base/telemetry"
)

// handleReply stores the content of a reply before it acts on it.
func (p *Poller) handleReply(ctx context.Context, req *api.PollRequest, resp *api.PollResponse) error {
	if p.cfg.BeforeCommands != nil {
		p.cfg.BeforeCommands(resp)
	}
	if err := p.journal.RemoveReports(p.settledReports(req, resp)); err != nil {
		return err
	}
	p.membership.RemoveIncidents(len(req.Incidents))
	p.updateTrust(ctx, resp)
	p.takeSettings(resp.Settings) // first, because they have the exclusions for a change that the reply allows
	accepted, err := p.journal.Accept(toLocalClock(p.membership.VerifyCommands(resp.Commands), resp.Now, time.Now()))
	if install.IsUnwritable(err) { // the node sends them again
		p.log.Warn("commands not stored: the disk is full or read-only", telemetry.KeyError, err)
	} else if err != nil {
		return err
	}
	for _, id := range resp.Cancel {
		if len(id) > api.MaxCommandID {
			continue
		}
		p.log.Info("cancel requested", telemetry.KeyCommand, id)
		if err := p.Executor.Cancel(id); err != nil {
			return err
		}
		p.RequestPoll()
	}
	if resp.CutOff { // the cluster's last answer about changes and soaks still holds
		p.Executor.Refused(resp.Waiting)
	} else {
		p.Executor.Answered(req, resp)
	}
	if accepted.New > 0 {
		p.Executor.Wake()
	}
	for _, id := range accepted.Replayed {
		p.membership.AddIncident(api.Incident{Class: "replay", Command: id, Detail: "a finished and reported command was sent again; it does not run twice"})
	}
	if accepted.Repeated > 0 {
		p.RequestPoll() // the final reports of the repeated commands are queued again
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// A node answers with a lower index only if the leader does not know the higher one
	// either: then another node has lied.
	p.lastIndex, p.cutOff = resp.Index, resp.CutOff
	changed := p.client.Nodes.Update(resp.Nodes) || resp.StartSpread != p.spread
	p.spread = resp.StartSpread
	if changed {
		p.saveLastPoll()
	}
	return nil
}

// saveLastPoll keeps the nodes and the settings for the agent's next start. The caller holds p.mu.
func (p *Poller) saveLastPoll() {
	if err := p.cfg.Save(nodes.LastPoll{Nodes: p.client.Nodes.FromPolls(), Settings: p.settings, StartSpread: p.spread}); err != nil {
		p.log.Warn("writing the last poll failed", telemetry.KeyError, err)
	}
}

// takeSettings applies the settings of a reply, if they are new.
func (p *Poller) takeSettings(s *api.AgentSettings) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s == nil || s.Version == p.settings.Version {
		return
	}
	p.settings = *s
	p.cfg.Limits.Apply(p.settings)
	p.cfg.Logs.Apply(p.settings.Settings())
	p.saveLastPoll()
	p.Executor.Wake()
}

// settledReports returns the IDs of the reports that the node has accepted or rejected.
// If it rejects the report that a command is running, the command has been cancelled.
func (p *Poller) settledReports(req *api.PollRequest, resp *api.PollResponse) []string {
	ids := resp.Accepted
	for _, rejected := range resp.Rejected {
		ids = append(ids, rejected.ID)
		for _, r := range req.Reports {
			if r.ID != rejected.ID {
				continue
			}
			p.log.Warn("node rejected a report", telemetry.KeyCommand, r.CommandID, "state", r.State, telemetry.KeyError, rejected.Error)
			if r.State == api.StateRunning {
				p.Executor.Abandon(r.CommandID)
			}
		}
	}
	return ids
}

// toLocalClock converts deadlines from the node's clock to this machine's, which may be
// wrong by hours.
func toLocalClock(cmds []api.Command, theirs, mine time.Time) []api.Command {
	if theirs.IsZero() {
		return cmds
	}
	for i := range cmds {
		times := []*time.Time{&cmds[i].Deadline}
		if t := cmds[i].Terms; t != nil {
			times = append(times, &t.AloneUntil, &t.HoldsEnd, &t.End, &t.IgnoreWindowsUntil)
		}
		for _, at := range times {
			if !at.IsZero() {
				*at = mine.Add(at.Sub(theirs))
			}
		}
	}
	return cmds
}

// updateTrust applies changes of the cluster's trust. After a change of its certificate
// the agent reconnects, because nodes see the old one until then.
func (p *Poller) updateTrust(ctx context.Context, resp *api.PollResponse) {
	others := slices.DeleteFunc(p.client.Nodes.Ranked(), func(n api.NodeAddr) bool { return n.Addr == p.from.Addr || n.ID == p.from.ID })
	reconnect, err := p.membership.Update(ctx, resp.Trust, p.from.ID, others)
	if err != nil {
		p.log.Error("updating the cluster's trust failed", telemetry.KeyError, err)
		if !install.IsUnwritable(err) { // the readiness reports that
			p.membership.AddIncident(api.Incident{Class: "trust", Detail: err.Error()})
		}
	}
	if reconnect {
		p.client.Close()
	}
	if err := p.cfg.Clock.RaiseFloor(resp.Now); err != nil {
		p.log.Warn("writing the clock failed", telemetry.KeyError, err) // the agent still takes commands with a full disk
	}
}
