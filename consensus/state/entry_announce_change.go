package state

import "redflag/api"

const (
	// maxPhase is the largest length of a phase, in bytes.
	maxPhase = 32
	// maxGivenBack limits how often a command is given back, because each time adds a try to its row. After
	// that, the command times out.
	maxGivenBack = 100
)

// AnnounceChange records that a command is about to change its agent's machine. From then on no other
// agent can take this one's place in the wave.
//
// If the agent asks although the rollout has halted, or another agent has taken its place, the try
// ends instead and the next one is pending. The agent must then drop the command.
type AnnounceChange struct {
	AgentID   string    `cbor:"1,keyasint"`
	CommandID string    `cbor:"2,keyasint"`
	Phase     api.Phase `cbor:"3,keyasint"`
	Asks      bool      `cbor:"4,keyasint,omitempty"` // the command has changed nothing yet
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
	switch {
	case !e.Asks || !a.row.closedAt().IsZero() || (a.state != api.RolloutHalted && !t.replaced(c)):
		row.Evidence.Began, row.Evidence.Phase = true, api.Phase(truncate(string(e.Phase), maxPhase))
	case row.mayGiveBack():
		row = t.nextTry(c, &row, tryRow{GivenBack: true})
	default:
		row.State, row.EndedAt, row.Failure = api.StateTimedOut, t.now, &api.Failure{Class: api.ErrorDeadline}
	}
	t.putExecution(c, row)
	return nil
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
