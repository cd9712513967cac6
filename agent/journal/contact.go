package journal

import (
	"time"

	"redflag/agent/host/contact"
)

// Contact is the record of a change that a node must confirm.
type Contact struct {
	Before contact.Network `json:"before"`
	// Since is when the wait for a node began. Overdue says that it has lasted for the signed time.
	Since   time.Time `json:"since,omitzero"`
	Overdue bool      `json:"overdue,omitempty"`
	// Skipped says that the command has gone on without a node.
	Skipped bool `json:"skipped,omitempty"`
	// LostAt is since when the network has been worse than before, and Cause why the change is undone.
	LostAt time.Time     `json:"lost_at,omitzero"`
	Cause  *contact.Loss `json:"cause,omitempty"`
	// UndoneAt is when the rollback ended.
	UndoneAt time.Time `json:"undone_at,omitzero"`

	// Undone counts the earlier tries, which were undone in what may have been an outage. Patience is how long a loss
	// must last before this one is.
	Undone   int           `json:"undone,omitempty"`
	Patience time.Duration `json:"patience,omitempty"`
	// Earlier is what was lost in the last of those tries.
	Earlier string `json:"earlier,omitempty"`
}

// Repeats reports whether the change has been undone before. c may be nil.
func (c *Contact) Repeats() bool { return c != nil && c.Undone > 0 }

// Note takes the result of a look at the network.
func (c *Contact) Note(loss *contact.Loss) {
	switch now := time.Now(); {
	case loss == nil:
		c.LostAt = time.Time{}
	case c.LostAt.IsZero() || c.LostAt.After(now): // a machine without a network may start with a wrong clock
		c.LostAt = now
	}
}

// MetOutage reports whether the command has had to do without a node. c may be nil.
func (c *Contact) MetOutage() bool { return c.Repeats() || (c != nil && c.Overdue) }
