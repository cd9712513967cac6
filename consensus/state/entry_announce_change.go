package state

import (
	"slices"

	"redflag/api"
)

const (
	// maxPhase is the largest length of a phase, in bytes.
	maxPhase = 32
	// maxGivenBack limits how often a command is given back, because each time adds a try to its row. After
	// that, the command times out.
	maxGivenBack = 100
)

// AnnounceChange records that a command is about to change its agent's machine. From then on no other
// agent can take this one's place in the wave, and the agent has the turn of its site. With api.PhaseQueued
// and api.PhaseWaiting it records that the command has to wait instead.
//
// If the agent asks although the rollout has halted, or another agent has taken its place, the try
// ends instead and the next one is pending. The agent must then drop the command.
type AnnounceChange struct {
	AgentID   string    `cbor:"1,keyasint"`
	CommandID string    `cbor:"2,keyasint"`
	Phase     api.Phase `cbor:"3,keyasint"`
	Asks      bool      `cbor:"4,keyasint,omitempty"` // the command has changed nothing yet
	Site      string    `cbor:"5,keyasint,omitempty"` // of the agent, for rollouts that take turns
}

func (AnnounceChange) entryType() EntryType { return TypeAnnounceChange }

func (e AnnounceChange) apply(t *tx) []*api.Error { return single(e.announce(t)) }

func (e AnnounceChange) announce(t *tx) *api.Error {
	c, err := t.command(e.AgentID, e.CommandID)
	if err != nil {
		return err
	}
	if s := c.state(); !t.uses(LevelEvidence) || (s != api.StateLeased && s != api.StateRunning) {
		return api.Errorf(api.CodeConflict, "command %s is %s", e.CommandID, s)
	}
	a, row := c.active, *c.row
	if e.Asks && a.cancelRequested(c.ordinal) {
		return api.Errorf(api.CodeConflict, "command %s is to be cancelled", e.CommandID)
	}
	t.seen(&row)
	open, halted := a.row.closedAt().IsZero(), a.state == api.RolloutHalted
	switch refused := e.Asks && ((open && t.displaced(c)) || (halted && (open || row.Waited || a.row.Stops))); {
	case refused && open && row.mayGiveBack():
		row = t.nextTry(c, &row, tryRow{GivenBack: true})
	case refused:
		row.State, row.EndedAt, row.Failure = api.StateTimedOut, t.now, &api.Failure{Class: api.ErrorDeadline}
	case e.Phase == api.PhaseQueued || e.Phase == api.PhaseWaiting:
		e.wait(a, &row)
	case e.Asks && a.row.Stops && t.machine.index.mayChange(nil, a, c.ordinal).Reason != "":
		return mustWait(e.CommandID, t.machine.index.mayChange(nil, a, c.ordinal).Reason)
	case e.Asks && !t.takeTurn(c, &row, e.Site):
		return noTurn(e.CommandID)
	default:
		v := &row.Evidence
		v.Began, v.Ready, v.Phase = true, false, api.Phase(truncate(string(e.Phase), maxPhase))
	}
	t.putExecution(c, row)
	return nil
}

// wait records that a command waits. One that has changed nothing gives back the turn that it may have.
func (e AnnounceChange) wait(a *activeRollout, row *executionRow) {
	row.stopClock(&a.row)
	v, plan := &row.Evidence, &a.row.Plan
	v.Phase = e.Phase
	if plan.TakesTurns() {
		row.Site = truncate(e.Site, maxSite)
	}
	if !e.Asks {
		v.Began = true
		return
	}
	v.Ready = e.Phase == api.PhaseWaiting
	v.Alone = v.Alone || (v.Ready && plan.FetchAhead && !plan.TakesTurns() && a.wave < len(a.waves))
	if !row.triedBefore() {
		v.Began = false
	}
	if !row.triedBefore() || a.row.Stops {
		row.Groups = nil
	}
}

// stopClock leaves the timeout of a command to its agent, which knows how long the command waits.
func (x *executionRow) stopClock(r *rolloutRow) {
	if x.Waited = true; x.Deadline.Before(r.end()) {
		x.Deadline = r.end()
	}
}

// triedBefore reports whether an earlier try may have changed the machine.
func (x *executionRow) triedBefore() bool {
	return slices.ContainsFunc(x.Earlier, func(try tryRow) bool { return !leavesUnchanged(try.Failure) })
}

func (x *executionRow) mayGiveBack() bool { return x.givenBack() < maxGivenBack }

// givenBack returns the number of tries that the agent gave back.
func (x *executionRow) givenBack() (n int) {
	for _, try := range x.Earlier {
		if try.GivenBack {
			n++
		}
	}
	return n
}
