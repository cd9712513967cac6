package journal

import (
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"

	"redflag/api"
)

// ErrFinished says that a command finished before it was started.
var ErrFinished = errors.New("the command has finished")

// tooLate is the reason that a report gives for not cancelling a command.
const tooLate = "the change has started and can no longer be stopped"

// Cancel finishes a command that has not changed the machine. For one that has, it
// enqueues a report that the command continues. An unknown command was lost with a node's
// reply: it is recorded as cancelled, so that it does not run when it arrives again. The
// final report of a finished command is sent again.
func (j *Journal) Cancel(commandID string) error {
	begun := false
	err := j.write(func(tx *bolt.Tx) error {
		e, err := getEntry(tx, commandID)
		if err != nil {
			return err
		}
		if e == nil {
			e = &Entry{Command: api.Command{ID: commandID}}
			if err := add(tx, e); err != nil {
				return err
			}
		}
		if e.Final != nil {
			_, err := enqueueOnce(tx, *e.Final)
			return err
		}
		if begun = e.Irreversible(); begun {
			return nil
		}
		report := newReport(commandID, api.StateCancelled)
		e.State, e.Final = api.StateCancelled, &report
		if err := putEntry(tx, e); err != nil {
			return err
		}
		if err := retire(tx, e); err != nil {
			return err
		}
		return enqueue(tx, report)
	})
	if err != nil {
		return fmt.Errorf("journal cancelled command %s: %w", commandID, err)
	}
	if begun {
		return j.RefuseCancel(commandID)
	}
	return nil
}

// RefuseCancel enqueues one report that the command continues. It does nothing if the
// command has finished, because the final report is enough.
func (j *Journal) RefuseCancel(commandID string) error {
	err := j.write(func(tx *bolt.Tx) error {
		e, err := getEntry(tx, commandID)
		if err != nil || e == nil || e.Final != nil {
			return err
		}
		if e.Refused == nil {
			report := newReport(commandID, api.StateRunning)
			report.CancelRefused = tooLate
			e.Refused = &report
			if err := putEntry(tx, e); err != nil {
				return err
			}
		}
		_, err = enqueueOnce(tx, *e.Refused)
		return err
	})
	if err != nil {
		return fmt.Errorf("journal refusal for command %s: %w", commandID, err)
	}
	return nil
}
