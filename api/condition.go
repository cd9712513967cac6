package api

import (
	"strings"
	"time"
)

// Condition answers "is this machine all right?". A node decides it, and every view shows it as it is.
type Condition struct {
	Code ConditionCode `json:"code"`
	// Since is when the machine came into the condition. It is zero if the nodes do not know.
	Since time.Time `json:"since,omitzero"`
	// Cause says why, in words that can follow the code and a colon.
	Cause string `json:"cause"`
	// Next is the one thing to do first. It is empty if nobody has to do anything.
	Next string `json:"next,omitempty"`
}

// String returns the code in words, with the cause.
func (c Condition) String() string { return c.Code.Words() + ": " + c.Cause }

// ConditionCode names a condition. Later versions may add codes.
type ConditionCode string

// The conditions.
const (
	// ConditionBroken says that a change has failed or harmed the machine, or that the machine cannot work.
	ConditionBroken ConditionCode = "broken"
	// ConditionSilent says that the machine has not polled for longer than its settings allow.
	ConditionSilent ConditionCode = "silent"
	// ConditionOverdue says that the machine has lacked a security update for longer than events.security_after, or
	// has missed three windows although it was online in between.
	ConditionOverdue ConditionCode = "overdue"
	// ConditionNeedsRestart says that updates are installed, old code still runs, and no restart is planned.
	ConditionNeedsRestart ConditionCode = "needs_restart"
	// ConditionNeedsUpdates says that the machine lacks security updates, and that nothing will install them.
	ConditionNeedsUpdates ConditionCode = "needs_updates"
	// ConditionUnknown says that no recent scan shows which security updates the machine lacks.
	ConditionUnknown ConditionCode = "unknown"
	// ConditionScheduled says that the machine waits for planned updates or a planned restart, or that a lack is accepted.
	ConditionScheduled ConditionCode = "scheduled"
	// ConditionNotManaged says that RedFlag cannot read the updates of the machine's system, or may not examine its services.
	ConditionNotManaged ConditionCode = "not_managed"
	// ConditionUpToDate says that a recent scan shows that the machine has its security updates, and runs them.
	ConditionUpToDate ConditionCode = "up_to_date"
	// ConditionRevoked says that the machine is no longer a member of the fleet.
	ConditionRevoked ConditionCode = "revoked"
)

// ConditionCodes lists the codes of this version, the most urgent first.
var ConditionCodes = []ConditionCode{
	ConditionBroken, ConditionSilent, ConditionOverdue, ConditionNeedsRestart, ConditionNeedsUpdates, ConditionUnknown,
	ConditionScheduled, ConditionNotManaged, ConditionUpToDate, ConditionRevoked,
}

// Words returns the code as people read it.
func (c ConditionCode) Words() string { return strings.ReplaceAll(string(c), "_", " ") }

// NeedsPerson reports whether somebody has to act. That is assumed for a code of a later version.
func (c ConditionCode) NeedsPerson() bool {
	return c != ConditionScheduled && c != ConditionNotManaged && c != ConditionUpToDate && c != ConditionRevoked
}

// AgentCondition is the condition of one machine.
type AgentCondition struct {
	Agent string `json:"agent"`
	Condition
}

// ConditionGroup is the machines that have one condition.
type ConditionGroup struct {
	Code   ConditionCode `json:"code"`
	Agents int           `json:"agents"` // the number of machines
	// WithoutEvent counts those whose condition is not the subject of an unresolved event.
	WithoutEvent int `json:"without_event"`
	// Examples has up to 20 of the machines, those without an event first.
	Examples []AgentCondition `json:"examples"`
}
