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
	a := c.active
	if e.Asks && a.cancelRequested(c.ordinal) { // its report ends the command
		return api.Errorf(api.CodeConflict, "command %s is to be cancelled", e.CommandID)
	}
	row := *c.row
	t.seen(&row)
	machine := t.candidateOf(c)
	machine.site = &Site{Name: e.Site}
	ends := e.Asks && machine.losesCommand(&row)
	switch {
	case ends && a.row.closedAt().IsZero() && row.mayGiveBack():
		row = t.nextTry(c, &row, tryRow{GivenBack: true})
	case ends:
		row.State = api.StateTimedOut
		row.EndedAt = t.now
		row.Failure = &api.Failure{Class: api.ErrorDeadline}
	case e.Phase == api.PhaseQueued || e.Phase == api.PhaseWaiting:
		e.wait(a, &row)
	case e.Asks:
		why := t.machine.index.verdict(machine)
		if !a.row.Stops { // only the node has checked the other reasons
			why = t.machine.index.waitForTurn(machine)
		}
		if why.Code != "" {
			return mustWait(e.CommandID, why)
		}
		t.takeTurn(c, &row, e.Site)
		e.begin(&row.Evidence)
	default:
		e.begin(&row.Evidence)
	}
	t.putExecution(c, row)
	return nil
}

// losesCommand reports whether a machine that asks to begin must drop its command instead of waiting with it.
func (c candidate) losesCommand(row *executionRow) bool {
	r := c.rollout
	halted := r.state == api.RolloutHalted
	if r.row.closedAt().IsZero() {
		return halted || c.displaced
	}
	return halted && (r.row.Stops || row.Waited)
}

// begin records that a step changes the machine.
func (e AnnounceChange) begin(v *evidence) {
	v.Began = true
	v.Ready = false
	v.Phase = api.Phase(truncate(string(e.Phase), maxPhase))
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
	x.Waited = true
	if x.Deadline.Before(r.end()) {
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
