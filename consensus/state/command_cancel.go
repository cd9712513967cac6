package state

import "redflag/api"

// CancelCommand cancels a command: immediately if it is pending, otherwise by
// asking its agent.
type CancelCommand struct {
	CommandID string `cbor:"1,keyasint"`
}

func (CancelCommand) entryType() EntryType { return TypeCancelCommand }

func (e CancelCommand) apply(t *tx) []*api.Error { return singleResult(e.cancel(t)) }

func (e CancelCommand) cancel(t *tx) *api.Error {
	_, agentID, ok := api.SplitCommandID(e.CommandID)
	if !ok {
		return api.Errorf(api.CodeInvalid, "command id %.300q is malformed", e.CommandID)
	}
	c, err := t.loadCommand(agentID, e.CommandID)
	if err != nil {
		return err
	}
	state := c.state()
	if state == api.StateCancelled {
		return nil // already cancelled, so there is nothing to do
	}
	if state.Terminal() {
		return api.Errorf(api.CodeConflict, "command %s is already %s", e.CommandID, state)
	}
	row := executionRow{}
	if c.row != nil {
		row = *c.row
	}
	if state == api.StatePending {
		row.State = api.StateCancelled
		row.EndedAt = t.now
		t.putExecution(c, row)
		return nil
	}
	if row.CancelRefused != "" {
		return api.Errorf(api.CodeConflict, "the agent does not cancel command %s: %s", e.CommandID, row.CancelRefused)
	}
	if row.CancelAt.IsZero() {
		row.CancelAt = t.now
		t.putExecution(c, row)
	}
	return nil
}
