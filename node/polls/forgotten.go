package polls

import (
	"context"
	"slices"
	"sync"

	"redflag/api"
	"redflag/consensus/state"
)

// An agent that has lost its journal will never report on the commands that it was running, so the node ends them.
// One poll does not prove such a loss: on a bad link it may be older than the command. The proof is a second poll
// whose LastIndex shows that the agent made it after the command had started.

const (
	forgottenReport  = "journal-lost" // the ID of the report that a node makes in the agent's place
	forgottenMessage = "the agent has lost its journal, so it is not known how far this command got: check the machine and its disk, then retry"
)

// unheld has the running commands that the last poll of each agent has left out. The zero value is ready, and safe
// for concurrent use.
type unheld struct {
	mu sync.Mutex
	by map[string]omission
}

type omission struct {
	commands []string
	index    uint64 // a log index at which they were running
}

// confirm notes what a poll has left out, and reports whether it confirms an earlier poll.
func (u *unheld) confirm(agentID string, now omission, lastIndex uint64) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(now.commands) == 0 {
		delete(u.by, agentID)
		return false
	}
	if before := u.by[agentID]; slices.Equal(before.commands, now.commands) {
		return lastIndex >= before.index
	}
	if u.by == nil {
		u.by = map[string]omission{}
	}
	u.by[agentID] = now
	return false
}

func (u *unheld) sweep(polls func(agentID string) bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for id := range u.by {
		if !polls(id) {
			delete(u.by, id)
		}
	}
}

// endForgotten fails the running commands that an agent no longer knows. It must follow takeReports.
func (pl *Polls) endForgotten(ctx context.Context, seen *api.Presence, req *request) error {
	st := pl.replica.State()
	commands := st.Unheld(seen.AgentID, req.Held)
	confirmed := pl.unheld.confirm(seen.AgentID, omission{commands, st.Applied()}, req.LastIndex)
	// A result may wait behind the reports of this poll, and a clone never had the commands.
	explained := len(req.Reports) > 0 || len(seen.Copies) > 0
	if !confirmed || explained || st.Level() < state.LevelSilence {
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
