package state

import (
	"time"

	"redflag/api"
)

// maxLease limits a lease, because a lost response is only noticed when the lease
// ends.
const maxLease = 24 * time.Hour

// Lease leases commands to their agent, one record per command. A command that is
// already leased may be leased again, because the response may have been lost.
// Commands are refused if they are running or finished, wait for their wave or
// their retry, or are to be cancelled.
type Lease struct {
	AgentID    string        `cbor:"1,keyasint"`
	CommandIDs []string      `cbor:"2,keyasint"`
	NodeID     string        `cbor:"3,keyasint"` // the node that answers the agent's poll
	Duration   time.Duration `cbor:"4,keyasint"` // up to 24 h
	// Announces means that the agent sends an AnnounceChange before it changes its machine. It needs
	// LevelEvidence.
	Announces bool `cbor:"5,keyasint,omitempty"`
	// Site is the agent's site, for rollouts that take turns. An agent that does not announce takes its turn
	// with the lease.
	Site string `cbor:"6,keyasint,omitempty"`
}

func (Lease) entryType() EntryType { return TypeLease }

func (e Lease) apply(t *tx) []*api.Error {
	errs := make([]*api.Error, len(e.CommandIDs))
	for i, id := range e.CommandIDs {
		errs[i] = e.lease(t, id)
	}
	return errs
}

func (e Lease) lease(t *tx, commandID string) *api.Error {
	if e.Duration <= 0 || e.Duration > maxLease {
		return api.Errorf(api.CodeInvalid, "a lease of %s is out of range", e.Duration)
	}
	if err := checkID("node", e.NodeID); err != nil {
		return refusal(err)
	}
	c, err := t.command(e.AgentID, commandID)
	if err != nil {
		return err
	}
	if err := t.leasable(c, commandID); err != nil {
		return err
	}
	row := executionRow{}
	if c.row != nil {
		row = *c.row
	}
	if !e.Announces && !t.takeTurn(c, &row, e.Site) {
		return noTurn(commandID)
	}
	row.State = api.StateLeased
	row.Attempt++
	if t.uses(LevelEvidence) {
		row.Evidence.Announces = e.Announces
	}
	t.seen(&row)
	row.LeasedBy, row.LeasedAt, row.LeaseUntil = e.NodeID, t.now, t.now.Add(e.Duration)
	if row.Deadline.IsZero() {
		row.Deadline = t.now.Add(c.rollout.Plan.CommandTimeout())
	}
	if e.Announces && c.rollout.Plan.FetchAhead {
		row.stopClock(&c.rollout)
	}
	t.putExecution(c, row)
	return nil
}

// leasable refuses a command that must not be leased now.
func (t *tx) leasable(c *command, commandID string) *api.Error {
	from := c.state()
	if from != api.StatePending && from != api.StateLeased {
		return api.Errorf(api.CodeConflict, "command %s is %s", commandID, from)
	}
	switch why := t.machine.index.mayChange(nil, c.active, c.ordinal).Reason; {
	case why != "":
		return mustWait(commandID, why)
	case t.displaced(c):
		return api.Errorf(api.CodeConflict, "command %s is waiting for the next wave: another agent has its place", commandID)
	case c.active.cancelRequested(c.ordinal):
		return api.Errorf(api.CodeConflict, "command %s is to be cancelled", commandID)
	case c.row != nil && t.now.Before(c.row.NotBefore):
		return api.Errorf(api.CodeConflict, "command %s is waiting for its retry", commandID)
	case c.row != nil && !c.row.Deadline.IsZero() && !t.now.Before(c.row.Deadline):
		return api.Errorf(api.CodeConflict, "the deadline of command %s has passed", commandID)
	case !t.now.Before(c.rollout.ExpiresAt) && from == api.StatePending:
		return api.Errorf(api.CodeConflict, "rollout %s has expired", c.rollout.ID)
	}
	return nil
}

func mustWait(commandID, why string) *api.Error {
	return api.Errorf(api.CodeConflict, "command %s has to wait: %s", commandID, why)
}
