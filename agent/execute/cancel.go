package execute

import (
	"errors"

	"redflag/api"
)

// Reasons to stop a command from outside.
var (
	// errAbandoned stops a command after a node has rejected its report for good.
	errAbandoned = errors.New("the cluster has finished with the command")
	// errCancelled stops a command that an operator has cancelled.
	errCancelled = errors.New("an operator cancelled the command")
	// errDeadline stops a command at its deadline.
	errDeadline = api.Failf(api.ErrorDeadline, "the deadline of the command has passed")
)

// Abandon stops a command, and sends no report: a node has
// said that the cluster is finished with it.
func (e *Executor) Abandon(commandID string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if t := e.taskOf(commandID); t != nil {
		t.cancel(errAbandoned)
	}
}

// Cancel stops a command at the request of an operator, or because a newer version replaces it. The command finishes as
// cancelled. A command that has already begun to change the machine continues, and the agent reports that it has refused the
// cancellation.
func (e *Executor) Cancel(commandID string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	t := e.taskOf(commandID)
	if t == nil {
		return e.journal.Cancel(commandID)
	}
	if !t.hasRight(uncancellable) {
		t.cancel(errCancelled)
		return nil
	}
	return e.journal.RefuseCancel(commandID)
}
