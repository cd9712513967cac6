package execute

import (
	"context"
	"slices"
	"time"

	"redflag/agent/journal"
	"redflag/api"
)

// announceWait is how long a change waits for a poll that it does not depend on.
const announceWait = 15 * time.Second

// announce tells the nodes that a step is about to change the machine, so that they know what its silence
// means if it never returns. It waits for their answer, but only briefly unless the command needs their
// permission. If they take the command back, ctx ends.
func (e *Executor) announce(ctx context.Context, en *journal.Entry, change api.Change) {
	if en.Command.Announce == "" {
		return
	}
	answered := make(chan struct{})
	e.mu.Lock()
	e.progress.Change, e.answered = &change, answered
	e.insists = change.Asks && en.Command.Announce == api.AnnounceAsk
	insists, unreachable := e.insists, e.unreachable
	e.mu.Unlock()
	e.requestPoll()
	var limit <-chan time.Time
	if !insists {
		limit = time.After(announceWait)
	}
	if insists || !unreachable {
		select {
		case <-answered:
		case <-limit:
		case <-ctx.Done():
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.answered = nil
	if e.progress.Change != nil && ctx.Err() == nil { // later polls still tell, and no longer ask
		e.progress.Change = &api.Change{Phase: change.Phase}
	}
}

// Answered takes what a node has answered about the changes and soaks in a poll.
func (e *Executor) Answered(req *api.PollRequest, resp *api.PollResponse) {
	e.soaks.follow(resp.Soak)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.unreachable = false
	if e.progress == nil || e.progress.Change == nil {
		return
	}
	id := e.progress.CommandID
	asked := func(p api.Progress) bool { return p.CommandID == id && p.Change == e.progress.Change }
	switch {
	case !slices.ContainsFunc(req.Progress, asked): // the poll is older than the announcement
	case slices.Contains(resp.GiveBack, id) && e.progress.Change.Asks:
		e.cancel(errAbandoned)
	case slices.Contains(resp.Proceed, id):
		e.progress.Change = nil
		e.endWait()
	}
}

// Unanswered says that a poll has reached no node. A change that needs no permission then goes ahead.
func (e *Executor) Unanswered() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.unreachable = true; !e.insists {
		e.endWait()
	}
}

// endWait lets announce return. The caller holds e.mu.
func (e *Executor) endWait() {
	if e.answered != nil {
		close(e.answered)
		e.answered = nil
	}
}
