package journal

import "time"

// storedDeadline returns the deadline with which an entry is written. Agents up to 0.3.0 know no terms, and would carry out at
// once a command that waits for its window. A failed or rolled-back update returns the machine to such an agent, which must then
// find the deadline passed.
func storedDeadline(e *Entry) time.Time {
	switch {
	case e.Command.Terms == nil:
		return e.Deadline
	case e.Irreversible():
		return e.Command.Deadline
	default:
		return time.Unix(1, 0).UTC()
	}
}
