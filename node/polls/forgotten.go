package polls

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/node/presence"
)

// An agent that has lost its journal will never report on the commands that it was running, so the node ends them.
// One poll does not prove such a loss. It may be older than the command, or come from a clone. And after the answer
// of a node that was cut off, an agent keeps a result with a scan to itself until it has heard from another.
// So one process must leave the commands out, and hear this node, until every other process is overdue.

const (
	forgottenReport  = "journal-lost" // the ID of the report that a node makes in the agent's place
	forgottenMessage = "the agent has lost its journal, so it is not known how far this command got: check the machine and its disk, then retry"
)

// omission is an unbroken series of polls in which one process has left out the same running commands.
type omission struct {
	commands []string
	instance string
	index    uint64    // of the log at the first poll
	until    time.Time // by when a process that has the commands would have polled
}

// unheld has the omission of each agent. The zero value is ready, and safe for concurrent use.
type unheld struct {
	mu sync.Mutex
	by map[string]omission
}

// confirm reports whether a poll proves the loss of commands. next is the omission that would begin with this poll.
func (u *unheld) confirm(seen *api.Presence, req *request, next omission) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	before := u.by[seen.AgentID]
	continues := before.instance == next.instance && slices.Equal(before.commands, next.commands)
	if continues && !excused(seen, req) {
		heard := req.repeated || req.LastIndex > before.index
		return heard && seen.LastPoll.After(before.until)
	}
	if before.until.After(next.until) {
		next.until = before.until
	}
	if u.by == nil {
		u.by = map[string]omission{}
	}
	u.by[seen.AgentID] = next
	return false
}

// excused reports whether a poll has another reason to leave a command out: the result may wait behind its reports,
// or for a disk, and a clone never had the command.
func excused(seen *api.Presence, req *request) bool {
	degraded := req.Readiness != nil && req.Readiness.Degraded != ""
	return len(req.Reports) > 0 || degraded || len(seen.Copies) > 0
}

func (u *unheld) forget(agentID string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.by, agentID)
}

func (u *unheld) sweep(polls func(agentID string) bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.by, func(id string, _ omission) bool { return !polls(id) })
}

// endForgotten fails the running commands that an agent no longer knows. It must follow takeReports.
func (pl *Polls) endForgotten(ctx context.Context, seen *api.Presence, req *request, settings api.Settings) error {
	st := pl.replica.State()
	commands := st.CommandsNotHeld(seen.AgentID, req.Held)
	if len(commands) == 0 {
		pl.unheld.forget(seen.AgentID)
		return nil
	}
	idle := settings.Duration(api.SettingPollIdle)
	patience := func(p *api.Presence) time.Duration { return presence.DueWithin(p, idle) + idle }
	previous := pl.presence.Last(seen.AgentID)
	if previous == nil {
		previous = seen
	}
	next := omission{commands: commands, instance: req.instance, index: st.Applied(), until: seen.LastPoll.Add(patience(previous))}
	if !pl.unheld.confirm(seen, req, next) {
		return nil
	}
	recent := func(p *api.Presence) bool { return seen.LastPoll.Sub(p.LastPoll) <= patience(p) }
	if slices.ContainsFunc(pl.presence.Elsewhere(ctx, seen.AgentID), recent) {
		pl.unheld.forget(seen.AgentID)
		return nil
	}
	inPlace := request{PollRequest: api.PollRequest{Protocol: req.protocol()}}
	for _, id := range commands[:min(len(commands), api.MaxReports)] {
		inPlace.Reports = append(inPlace.Reports, api.Report{
			ID: forgottenReport, CommandID: id, State: api.StateFailed, At: seen.LastPoll,
			Failure: &api.Failure{Class: api.ErrorJournal, Message: forgottenMessage},
		})
	}
	return pl.takeReports(ctx, seen.AgentID, &inPlace, &api.PollResponse{})
}
