package polls

import (
	"context"
	"fmt"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
)

// withoutLeader answers a poll while this node's state is out of date. Even if it refuses, the node shows the
// machine as it is. A node that is only behind answers as one that is cut off if it knows a stop: after a refusal, an
// agent that reaches no other node would begin.
func (pl *Polls) withoutLeader(ctx context.Context, seen *api.Presence, self *api.Agent, req *request, resp *api.PollResponse) error {
	pl.converge(ctx, seen, false)
	if !pl.nodes.CutOff() && len(knownStops(pl.replica.State(), seen.AgentID, &req.PollRequest)) == 0 {
		return pl.outOfDate()
	}
	pl.keep(ctx, seen.AgentID, req)
	if req.protocol() < protocol.Announcing { // only an error makes this agent look for a node that can send its update
		return pl.outOfDate()
	}
	pl.answerCutOff(seen, self, &req.PollRequest, resp)
	return nil
}

func (pl *Polls) outOfDate() error {
	return api.Errorf(api.CodeUnavailable, "node %s %s", pl.replica.ID, pl.replica.Silence()).WithHint("use another node")
}

// answerCutOff completes the answer of a node that is cut off. It has only what stays true whatever the
// cluster has decided since: no commands, no acknowledgements, no answer to an announcement, and nothing
// that is older than what the agent has. The reports stay in the agent's journal. A stop may have ended since, but
// it is safe to obey.
func (pl *Polls) answerCutOff(seen *api.Presence, self *api.Agent, req *api.PollRequest, resp *api.PollResponse) {
	st := pl.replica.State()
	resp.CutOff, resp.Index, resp.Trust = true, req.LastIndex, newerTrust(resp.Trust, &req.Trust)
	settings := st.SettingsFor(self.Target())
	// An agent keeps the version of its settings while their values stay the same, so only its index says how new they are.
	if settings.Version != 0 && settings.Version >= seen.SettingsVersion && st.Applied() >= req.LastIndex {
		resp.Settings = pl.settingsToSend(seen, self, settings, req.SettingsVersion)
	}
	// An agent polls again at once after each request to cancel, so it gets one only until it has reacted.
	resp.Cancel = slices.DeleteFunc(st.CommandsToCancel(seen.AgentID, maxCancels), func(id string) bool {
		refused := func(r api.Report) bool { return r.CommandID == id && r.CancelRefused != "" }
		return !slices.Contains(req.Held, id) || slices.ContainsFunc(req.Reports, refused)
	})
	pl.schedule(seen, settings, delays{}, resp)
	resp.Waiting = knownStops(st, seen.AgentID, req)
	seen.Waiting = append(pl.waitingForLink(seen, req), resp.Waiting...)
}

// knownStops returns the stops of the commands that an agent holds. It returns none if the agent has seen a newer state
// than this node's.
func knownStops(st *state.Machine, agentID string, req *api.PollRequest) (stops []api.Waiting) {
	if req.LastIndex > st.Applied() {
		return nil
	}
	for _, id := range req.Held {
		if _, addressee, _ := api.SplitCommandID(id); addressee != agentID {
			continue
		}
		if why := st.Verdict(id, nil); why.EndsBy == api.EndsByPerson || why.Code == waits.Unread {
			stops = append(stops, waits.Of(id, why))
		}
	}
	return stops
}

// waitingForLink says for each unfinished command that the agent does not hold why it stays unfinished.
func (pl *Polls) waitingForLink(seen *api.Presence, req *api.PollRequest) (waiting []api.Waiting) {
	why := "node " + pl.replica.ID + " is cut off"
	done := slices.Clone(req.Held)
	for _, r := range req.Reports {
		if c, ok := pl.replica.State().Command(r.CommandID); ok && c.AgentID == seen.AgentID && r.State.Terminal() {
			done = append(done, c.ID)
			waiting = append(waiting, waits.Of(c.ID, waits.Because(waits.NoNode, fmt.Sprintf("%s: the agent keeps its result, %s, until the link is back", why, r.State))))
		}
	}
	closed := func(*api.Command, *api.Plan, int64) api.Wait {
		return waits.Because(waits.NoNode, why+", and sends no commands until the link is back")
	}
	_, unsent := pl.replica.State().DueCommands(seen.AgentID, done, seen.LastPoll, closed, maxCommands)
	return append(waiting, unsent...)
}

// newerTrust removes from news what the agent may have in a newer version from another node. An agent that has
// just started does not say which CA bundle it has.
func newerTrust(news *api.TrustNews, has *api.TrustSeen) *api.TrustNews {
	if news == nil {
		return nil
	}
	var out api.TrustNews
	if has.Authorities != 0 && news.AuthoritiesVersion > has.Authorities {
		out.AuthoritiesVersion, out.Authorities = news.AuthoritiesVersion, news.Authorities
	}
	if news.RevokedVersion > has.Revoked {
		out.RevokedVersion, out.Revoked = news.RevokedVersion, news.Revoked
	}
	if news.Region == "" { // otherwise the certificate could undo a move
		out.Certificate = news.Certificate
	}
	if out.AuthoritiesVersion == 0 && out.RevokedVersion == 0 && out.Certificate == nil {
		return nil
	}
	return &out
}
