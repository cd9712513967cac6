package api

import "time"

// WaitCode names why a command waits, such as "window" or "turn". The manual lists the codes, and later versions add more.
type WaitCode string

// WaitEnd says what ends a wait.
type WaitEnd string

// What ends a wait.
const (
	EndsByTime     WaitEnd = "time"
	EndsByMachines WaitEnd = "machines" // the machine itself, or others
	EndsByPerson   WaitEnd = "person"
)

// Wait says why a command does not go on.
type Wait struct {
	Code   WaitCode `json:"code"`
	Reason string   `json:"reason"`
	EndsBy WaitEnd  `json:"ends_by"`
	// Machine is the other machine that Reason names: it has the turn, or is broken.
	Machine string `json:"machine,omitempty"`
	// NotBefore is the earliest time at which the command can change its machine, if that is known and still to come.
	NotBefore time.Time `json:"not_before,omitzero"`
}

// In returns the reason, with the earliest time in a zone. It is empty for a nil Wait.
func (w *Wait) In(zone *time.Location) string {
	switch {
	case w == nil:
		return ""
	case w.NotBefore.IsZero():
		return w.Reason
	}
	return w.Reason + "; not before " + w.NotBefore.In(zone).Format("Mon 2006-01-02 15:04 MST")
}
