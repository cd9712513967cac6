package state

import (
	"slices"

	"redflag/api"
)

const (
	// maxPhase is the largest length of a phase, in bytes.
	maxPhase = 32
	// maxGivenBack limits how often an agent can return a command without running it, because each time adds a try to
	// the command's row. After that, the command times out.
	maxGivenBack = 100
)

// AnnounceChange records that an agent is about to change its machine for a command. From then on the agent keeps its
// place in the wave, and holds its turn under the site's concurrency limit. With api.PhaseQueued or api.PhaseWaiting,
// it records that the command is waiting instead.
//
// If the agent asks for permission after the rollout has halted, or after another agent has taken its place, the
// current try ends and a new one is pending. The agent must then drop the command.
type AnnounceChange struct {
	AgentID   string    `cbor:"1,keyasint"`
	CommandID string    `cbor:"2,keyasint"`
	Phase     api.Phase `cbor:"3,keyasint"`
	Asks      bool      `cbor:"4,keyasint,omitempty"` // the agent asks for permission, and has changed nothing yet
	Site      string    `cbor:"5,keyasint,omitempty"` // the agent's site, for rollouts with a concurrency limit
	// SiteSize and Voter are those of Site.
	SiteSize int  `cbor:"6,keyasint,omitempty"`
	Voter    bool `cbor:"7,keyasint,omitempty"`
}

func (e AnnounceChange) level() int { return e.site().level() }

func (e AnnounceChange) site() *Site { return &Site{Name: e.Site, Size: e.SiteSize, Voter: e.Voter} }

func (AnnounceChange) entryType() EntryType { return TypeAnnounceChange }

func (e AnnounceChange) apply(t *tx) []*api.Error { return singleResult(e.announce(t)) }

func (e AnnounceChange) announce(t *tx) *api.Error {
	c, err := t.loadCommand(e.AgentID, e.CommandID)
	if err != nil {
		return err
	}
	if s := c.state(); s != api.StateLeased && s != api.StateRunning {
		return api.Errorf(api.CodeConflict, "command %s is %s", e.CommandID, s)
	}
	a := c.active
	if e.Asks && a.cancelRequested(c.ordinal) { // the agent's next report will end the command
		return api.Errorf(api.CodeConflict, "command %s is to be cancelled", e.CommandID)
	}
	row := *c.row
	t.noteAgentSeen(&row)
	machine := t.candidateOf(c)
	machine.site = e.site()
	ends := e.Asks && machine.mustDropCommand(&row)
	switch {
	case ends && a.row.closedAt().IsZero() && row.mayGiveBack():
		row = t.nextTryRow(c, &row, tryRow{GivenBack: true})
	case ends:
		row.State = api.StateTimedOut
		row.EndedAt = t.now
		row.Failure = &api.Failure{Class: api.ErrorDeadline}
	case e.Phase == api.PhaseQueued || e.Phase == api.PhaseWaiting:
		e.recordWait(a, &row)
	case e.Asks:
		if why := t.machine.index.verdict(machine); why.Code != "" {
			return errMustWait(e.CommandID, why)
		}
		t.takeTurn(c, &row, machine.site)
		e.recordBegin(&row.Evidence)
	default:
		e.recordBegin(&row.Evidence)
	}
	t.putExecution(c, row)
	return nil
}

// mustDropCommand reports whether an agent that asks for permission to begin must drop its command instead of waiting.
// The agent must do so if the rollout has halted, or if another agent has taken its place in the wave. It must also do so if it has got
// the command only to download early, and the rollout has expired before its window.
func (c candidate) mustDropCommand(row *executionRow) bool {
	r := c.rollout
	if plan := &r.row.Plan; plan.DownloadEarly && !plan.FetchAhead && row.Waited && !r.row.ExpiredAt.IsZero() {
		return true
	}
	return r.state == api.RolloutHalted || (c.displaced && r.row.closedAt().IsZero())
}

// recordBegin records that the agent has begun to change its machine, and in which phase it is.
func (e AnnounceChange) recordBegin(v *evidence) {
	v.Began = true
	v.Ready = false
	v.Phase = api.Phase(truncate(string(e.Phase), maxPhase))
}

// recordWait records that a command is waiting. If the command has not changed the machine yet, recordWait also frees
// the machine's slot under the rollout's concurrency limit.
func (e AnnounceChange) recordWait(a *activeRollout, row *executionRow) {
	row.suspendTimeout(&a.row)
	v := &row.Evidence
	plan := &a.row.Plan
	v.Phase = e.Phase
	if plan.TakesTurns() {
		row.Site = truncate(e.Site, maxSite)
	}
	if !e.Asks {
		v.Began = true
		return
	}
	v.Ready = e.Phase == api.PhaseWaiting
	takesTurns := plan.TakesTurns() || (e.Voter && plan.Completed)
	v.Alone = v.Alone || (v.Ready && plan.FetchAhead && !takesTurns && a.wave < len(a.waves))
	if !row.earlierTryMayHaveChanged() {
		v.Began = false
	}
	row.Groups = nil
}

// suspendTimeout moves the deadline of a waiting command to the end of its rollout. The agent then enforces the
// timeout, because only the agent knows how long the command has waited.
func (x *executionRow) suspendTimeout(r *rolloutRow) {
	x.Waited = true
	if x.Deadline.Before(r.latestDeadline()) {
		x.Deadline = r.latestDeadline()
	}
}

// earlierTryMayHaveChanged reports whether an earlier try of the command may have changed the machine.
func (x *executionRow) earlierTryMayHaveChanged() bool {
	return slices.ContainsFunc(x.Earlier, func(try tryRow) bool { return !leavesUnchanged(try.Failure) })
}

func (x *executionRow) mayGiveBack() bool { return x.countGivenBack() < maxGivenBack }

// countGivenBack returns the number of tries that the agent returned without running them.
func (x *executionRow) countGivenBack() (n int) {
	for _, try := range x.Earlier {
		if try.GivenBack {
			n++
		}
	}
	return n
}
