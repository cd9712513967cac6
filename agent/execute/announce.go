package execute

import (
	"context"
	"slices"
	"time"

	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/wire/waits"
)

const (
	// reportWaitToNodes is how long a change waits for the nodes to hear of it, and askWait how long it waits for their permission.
	announceWait = 15 * time.Second
	askWait      = 2 * time.Minute
	// grantLasts is how long a node's permission to begin a change stays valid.
	grantLasts = time.Minute
	// linkWait is how long after its start an agent waits for the first answer of a node, before it begins a change
	// without one. The link of a machine often comes up after its agent, and the rollout may have been stopped.
	linkWait = 2 * time.Minute
)

// announcement is what a task has told the nodes about its next step, and what they have answered.
type announcement struct {
	told       api.Phase     // the last wait that was announced; empty after the announcement of a step
	answered   chan struct{} // ends the wait for the answer to progress.Change
	granted    time.Time     // when a node let the change begin
	permission journal.Leave // whether the nodes let the change begin
}

// reportStepToNodes tells the nodes that a step is about to change the machine, so that they know why if the agent never reports back. The
// function waits briefly for their answer, and reports whether the step may begin. If the nodes withdraw the command, ctx ends.
func (e *Executor) reportStepToNodes(ctx context.Context, t *task, change api.Change) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if t.cmd.Announce == "" || (change.Asks && time.Since(t.granted) < grantLasts) {
		return true
	}
	answered := make(chan struct{})
	limit := announceWait
	if change.Asks && e.needsPermission(t) {
		limit = askWait
	}
	t.progress.Change = &change
	t.told = ""
	t.answered = answered
	e.requestPoll()
	if !e.unreachable {
		e.mu.Unlock()
		sleep(ctx, answered, time.Now().Add(limit))
		e.mu.Lock()
	}
	t.answered = nil
	if t.progress.Change == nil || ctx.Err() != nil {
		return true
	}
	if change.Asks && e.needsPermission(t) {
		return false
	}
	t.progress.Change = &api.Change{Phase: change.Phase} // later polls report the step without asking for permission
	return true
}

// needsPermission reports whether a task must wait for a node's permission before changing the machine. For example, the install
// of a new agent or system image needs permission: such an install only succeeds if the machine reaches a node afterwards. The
// caller holds e.mu.
func (e *Executor) needsPermission(t *task) bool {
	starting := time.Now().Before(e.awaitsLink)
	expired := t.cmd.Terms != nil && time.Now().After(t.terms.AloneUntil)
	provesByPoll := t.terms.FetchAhead && (t.payload == api.InstallSelf || t.payload.UsesSlots())
	asks := t.cmd.Announce == api.AnnounceAsk && !t.permission.Alone
	return t.cmd.Announce != "" && (asks || t.terms.Turn || t.permission.Refusal != "" || expired || provesByPoll || starting || t.Contact.Repeats())
}

// askForPermission makes the next polls ask the nodes whether a waiting task may begin its change. It returns the reason to
// wait, or nil once the task may begin. The caller holds e.mu.
func (e *Executor) askForPermission(t *task) *wait {
	if t.hasRight(uncancellable) || !e.needsPermission(t) || time.Since(t.granted) < grantLasts {
		return nil
	}
	if t.progress.Change == nil || t.told != "" {
		t.progress.Change = &api.Change{Phase: firstChangePhase(t.cmd.Kind), Asks: true}
		t.told = ""
		e.requestPoll()
	}
	until := nextMinute(time.Now())
	if time.Now().Before(e.awaitsLink) && e.awaitsLink.Before(until) {
		until = e.awaitsLink
	}
	why := waits.Because(waits.NoNode, "it needs the answer of a node before it begins")
	if t.permission.Refusal != "" {
		why = waits.Told(t.permission.Code, t.permission.Refusal)
	}
	return &wait{Wait: why, until: until, asks: true}
}

// firstChangePhase returns the phase in which a kind of command first changes the machine.
func firstChangePhase(kind api.Kind) api.Phase {
	switch kind {
	case api.KindReboot:
		return api.PhaseRebooting
	case api.KindRunModule:
		return api.PhaseRunning
	default:
		return api.PhaseInstalling
	}
}

// reportWaitToNodes makes the next poll tell the nodes that a task is waiting. The nodes then pause the command's timeout, and let
// another machine take this machine's place in the rollout. The caller holds e.mu.
func (t *task) reportWaitToNodes(phase api.Phase) {
	if t.cmd.Terms != nil && t.told != phase {
		untouched := !t.hasRight(uncancellable) && !t.Contact.Repeats() // a change that was rolled back keeps its place in the rollout
		t.progress.Change = &api.Change{Phase: phase, Asks: untouched}
		t.told = phase
		t.granted = time.Time{}
	}
}

// Answered processes a node's answer to a poll. The answer says which commands may begin and which must wait. It also says which
// finished commands still need health checks (soaks).
func (e *Executor) Answered(req *api.PollRequest, resp *api.PollResponse) {
	if e.onAnswer != nil {
		e.onAnswer()
	}
	for _, id := range e.soaks.forgetDelivered(req.Soaks) {
		e.markRepairsReported(id)
	}
	e.soaks.setWanted(resp.Soak)
	e.mu.Lock()
	defer e.mu.Unlock()
	news := e.unreachable
	if e.unreachable {
		e.soaks.lookNow()
	}
	e.answeredAt = time.Now()
	e.unreachable = false
	e.awaitsLink = time.Time{}
	e.tellFetcherOfPoll(true)
	for _, p := range req.Progress {
		if t := e.taskOf(p.CommandID); t != nil {
			news = t.applyAnswer(p.Change, resp) || news
		}
	}
	if news {
		e.wakeTasks()
	}
}

// applyAnswer applies a node's answer to one task, and reports whether the answer changes what the task may do. sent is the next
// step or wait that the poll reported for this task. The caller holds e.mu.
func (t *task) applyAnswer(sent *api.Change, resp *api.PollResponse) bool {
	id := t.cmd.ID
	before := t.permission
	if slices.Contains(resp.GiveBack, id) && !t.hasRight(uncancellable) {
		t.cancel(errAbandoned)
		return false
	}
	t.permission.Refusal = ""
	t.permission.Code = ""
	if i := slices.IndexFunc(resp.Waiting, func(w api.Waiting) bool { return w.CommandID == id }); i >= 0 {
		t.recordRefusal(resp.Waiting[i])
	}
	proceeds := slices.Contains(resp.Proceed, id)
	if sent == nil || sent != t.progress.Change || (!proceeds && t.permission.Refusal == "") { // no answer to the latest announcement
		return t.permission != before
	}
	t.stopWaitingForAnswer()
	if proceeds {
		t.progress.Change = nil
		t.permission.Alone = t.permission.Alone || (t.told == api.PhaseWaiting && t.terms.FetchAhead)
		if t.told == "" {
			t.granted = time.Now()
		}
	}
	return proceeds || t.permission != before
}

// recordRefusal records why a node does not let a task begin. The caller holds e.mu.
func (t *task) recordRefusal(w api.Waiting) {
	why := waits.Told(w.Code, w.Reason)
	t.permission.Refusal = install.Clip(why.Reason, maxWaiting)
	t.permission.Code = why.Code
}

// Refused records the commands that a node forbids to begin. The refusals come from a node that is cut off from its cluster, and
// last until the cluster answers a poll.
func (e *Executor) Refused(refusals []api.Waiting) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, w := range refusals {
		t := e.taskOf(w.CommandID)
		if t == nil || t.hasRight(uncancellable) || stopsDownload(t.permission.Code) {
			// a new reason would restart a download that a node has stopped
			continue
		}
		t.recordRefusal(w)
		t.granted = time.Time{}
		e.wakeTasks()
	}
}

// Unanswered records that a poll has reached no node, or only one that is cut off from its cluster. Changes that need no
// permission then stop waiting for an answer.
func (e *Executor) Unanswered() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.unreachable = true
	e.tellFetcherOfPoll(false)
	for _, t := range e.tasks {
		t.stopWaitingForAnswer()
	}
}

// tellFetcherOfPoll tells the fetcher whether the cluster has answered a poll. An agent on a read-only disk has no fetcher.
func (e *Executor) tellFetcherOfPoll(answered bool) {
	if e.fetcher != nil {
		e.fetcher.RecordPoll(answered)
	}
}

// stopWaitingForAnswer wakes the task if it has told the nodes of its next step and is waiting for their answer. The caller holds
// e.mu.
func (t *task) stopWaitingForAnswer() {
	if t.answered != nil {
		close(t.answered)
		t.answered = nil
	}
}
