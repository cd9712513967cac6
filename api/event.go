package api

import (
	"slices"
	"time"
)

// FleetEvent is something that a person may need to know. One event stands for all agents of a region
// or a rollout that have the same problem.
type FleetEvent struct {
	ID uint64 `json:"id"`
	// Seq is the position of the event in the feed. The event moves to the end when it opens,
	// when more agents are affected, and when it is resolved.
	Seq  uint64    `json:"seq"`
	Kind EventKind `json:"kind"`
	// Subject is what the event is about. At most one event per kind and subject is unresolved.
	Subject  string     `json:"subject"`
	Severity Severity   `json:"severity"` // never changes
	State    EventState `json:"state"`
	Summary  string     `json:"summary"` // one sentence
	Advice   string     `json:"advice,omitempty"`

	Rollout string `json:"rollout,omitempty"`
	Region  string `json:"region,omitempty"`
	Node    string `json:"node,omitempty"`
	Site    string `json:"site,omitempty"`
	// Count is the number of affected agents. In listings, Agents holds only the first few.
	Count  int      `json:"count,omitempty"`
	Agents []string `json:"agents,omitempty"`

	OpenedAt       time.Time `json:"opened_at"`
	ChangedAt      time.Time `json:"changed_at"` // when Seq last changed
	AcknowledgedAt time.Time `json:"acknowledged_at,omitzero"`
	AcknowledgedBy string    `json:"acknowledged_by,omitempty"`
	ResolvedAt     time.Time `json:"resolved_at,omitzero"`
	ResolvedBy     string    `json:"resolved_by,omitempty"` // empty if the cause went away
	// Wait is that of the rollout, while an event of the kind EventRolloutWaiting is unresolved.
	Wait *Wait `json:"wait,omitempty" cbor:"-"`
}

// Title returns the summary, prefixed with the severity or, if the problem is no longer open,
// with its state.
func (e *FleetEvent) Title() string {
	if e.State == EventOpen || e.Severity == SeverityInfo {
		return string(e.Severity) + ": " + e.Summary
	}
	return string(e.State) + ": " + e.Summary
}

// Urgency ranks events for display: open events rank above all others, and severity breaks ties.
func (e *FleetEvent) Urgency() int {
	if e.State == EventOpen {
		return len(Severities) + e.Severity.Rank()
	}
	return e.Severity.Rank()
}

// EventList is a page of events.
type EventList struct {
	Items   []FleetEvent `json:"items"`
	Next    string       `json:"next,omitempty"`
	Cluster string       `json:"cluster"`
	// Seq is a feed position up to which the answering node knew all events. It advances even
	// when there are no new events.
	Seq uint64 `json:"seq"`
}

// EventState says whether an event needs attention.
type EventState string

// The states of an event.
const (
	EventOpen         EventState = "open"
	EventAcknowledged EventState = "acknowledged" // an operator is aware of the event
	EventResolved     EventState = "resolved"
	// EventUnresolved selects open and acknowledged events in a listing. No event has this state.
	EventUnresolved EventState = "unresolved"
)

// Severity says how urgent an event is.
type Severity string

// The severities.
const (
	SeverityInfo     Severity = "info" // needs no action: the event is created as resolved
	SeverityWarning  Severity = "warning"
	SeverityCritical Severity = "critical"
)

// Severities lists the severities, the lowest first.
var Severities = []Severity{SeverityInfo, SeverityWarning, SeverityCritical}

// Rank returns the position of s in Severities, or -1.
func (s Severity) Rank() int { return slices.Index(Severities, s) }

// Validate returns a CodeInvalid error for an unknown severity.
func (s Severity) Validate() error {
	if s.Rank() < 0 {
		return Errorf(CodeInvalid, "%.40q is not a severity", string(s)).WithHint("use info, warning or critical")
	}
	return nil
}

// EventKind says what has happened. Later versions may add kinds.
type EventKind string

// The kinds of event. docs/operations/events.md says when each kind is opened and resolved.
const (
	EventRolloutHalted   EventKind = "rollout_halted"
	EventRolloutFailing  EventKind = "rollout_failing"
	EventRolloutWaiting  EventKind = "rollout_waiting"
	EventRolloutFailed   EventKind = "rollout_failed"
	EventRolloutFinished EventKind = "rollout_finished"
	EventRolloutHarmed   EventKind = "rollout_harmed"

	EventRegionSilent     EventKind = "region_silent"
	EventAgentsSilent     EventKind = "agents_silent"
	EventAgentsDegraded   EventKind = "agents_degraded"
	EventAgentsDamaged    EventKind = "agents_damaged"
	EventAgentsRestarting EventKind = "agents_restarting"
	EventAgentsCloned     EventKind = "agents_cloned"
	EventAgentsWithdrawn  EventKind = "agents_withdrawn"
	EventAgentsHeld       EventKind = "agents_held"
	EventSecurityOverdue  EventKind = "security_overdue"
	EventSecurityUnknown  EventKind = "security_unknown"

	EventAllowanceLow     EventKind = "allowance_low"
	EventAllowanceWaiting EventKind = "allowance_waiting"

	EventNodeLost      EventKind = "node_lost"
	EventNodeUnhealthy EventKind = "node_unhealthy"
	EventExpiryNear    EventKind = "expiry_near"
	EventExpiryDue     EventKind = "expiry_due"

	EventClusterRestored EventKind = "cluster_restored"
)

// EventKinds lists the kinds that nodes of this version record.
var EventKinds = []EventKind{
	EventRolloutHalted, EventRolloutFailing, EventRolloutWaiting, EventRolloutFailed, EventRolloutFinished, EventRolloutHarmed,
	EventRegionSilent, EventAgentsSilent, EventAgentsDegraded, EventAgentsRestarting, EventAgentsCloned, EventAgentsWithdrawn,
	EventAgentsHeld, EventAgentsDamaged, EventSecurityOverdue, EventNodeLost, EventNodeUnhealthy, EventExpiryNear, EventExpiryDue,
	EventClusterRestored, EventSecurityUnknown, EventAllowanceLow, EventAllowanceWaiting,
}

// The settings for events.
const (
	SettingSilentAfter   SettingKey = "events.silent_after"
	SettingNodeLostAfter SettingKey = "events.node_after"
	SettingSecurityAfter SettingKey = "events.security_after"
	SettingEventsQuiet   SettingKey = "events.quiet_time"
)

var eventSpecs = []SettingSpec{
	{Key: SettingSilentAfter, Type: SettingDuration, Default: "0s", Min: "0s", Max: "8784h", Scope: ScopeAgent, Description: "how long an agent may be silent before an event is opened; 0s for three polls"},
	{Key: SettingNodeLostAfter, Type: SettingDuration, Default: "1m", Min: "0s", Max: "24h", Scope: ScopeCluster, Description: "how long a node may be unreachable, or one of its health checks critical, before an event is opened"},
	{Key: SettingSecurityAfter, Type: SettingDuration, Default: "168h", Min: "0s", Max: "8784h", Scope: ScopeCluster, Description: "how long a machine may lack a security update before an event is opened"},
	{Key: SettingEventsQuiet, Type: SettingDuration, Default: "1h", Min: "0s", Max: "168h", Scope: ScopeCluster, Description: "minimum time before an open event is announced again because it affects more agents; an event that comes and goes stays open for as long"},
}
