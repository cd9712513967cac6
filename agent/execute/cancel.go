package execute

import (
	"context"
	"errors"

	"redflag/agent/journal"
	"redflag/agent/soak"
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

// pointOfNoReturn is called right before the first step that cannot be undone, and announces that step. It
// fails if the command has been stopped. From then on the command can no longer be cancelled.
func (e *Executor) pointOfNoReturn(ctx context.Context, en *journal.Entry, step api.Phase) error {
	if !en.Irreversible() {
		if en.Command.Soaks {
			en.Soak = soak.Before(ctx, e.system) // the step journals it
		}
		e.announce(ctx, en, api.Change{Phase: step, Asks: true})
	}
	defer e.soaks.awaitLook()
	e.mu.Lock()
	defer e.mu.Unlock()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	e.irreversible = true
	return nil
}

// Abandon stops the running command if it has this ID, and sends no report: a node has
// said that the cluster is finished with it.
func (e *Executor) Abandon(commandID string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.progress != nil && e.progress.CommandID == commandID {
		e.cancel(errAbandoned)
	}
}

// Cancel carries out an operator's request. A waiting command finishes as cancelled, a
// running one is stopped. One that is past the point of no return continues, and the
// agent reports that it does.
func (e *Executor) Cancel(commandID string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.progress == nil || e.progress.CommandID != commandID {
		return e.journal.Cancel(commandID)
	}
	if !e.irreversible {
		e.cancel(errCancelled)
		return nil
	}
	return e.journal.RefuseCancel(commandID)
}
