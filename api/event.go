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
	// Summary begins with the machines concerned, if there are any, and says what is wrong with them.
	Summary string `json:"summary"`
	// Advice is the next step, and at most one alternative.
	Advice string `json:"advice,omitempty"`
	// Incident is the same for all events that have one cause, such as a halt and the versions that it blocks.
	Incident string `json:"incident,omitempty" cbor:"-"`
	// Secondary means that another unresolved event stands for the incident.
	Secondary bool `json:"secondary,omitempty" cbor:"-"`

	Rollout string `json:"rollout,omitempty"`
	Region  string `json:"region,omitempty"`
	Node    string `json:"node,omitempty"`
	Site    string `json:"site,omitempty"`
	// Count is the number of affected agents. In listings, Agents holds only the first few.
	Count  int      `json:"count,omitempty"`
	Agents []string `json:"agents,omitempty"`
	// Conditions has the present condition of the first few Agents.
	Conditions map[string]Condition `json:"conditions,omitempty" cbor:"-"`

	OpenedAt       time.Time `json:"opened_at"`                 // when the event opened
	ChangedAt      time.Time `json:"changed_at"`                // when Seq last changed
	AcknowledgedAt time.Time `json:"acknowledged_at,omitzero"`  // when it was acknowledged
	AcknowledgedBy string    `json:"acknowledged_by,omitempty"` // the operator who acknowledged it
	ResolvedAt     time.Time `json:"resolved_at,omitzero"`      // when it was resolved
	ResolvedBy     string    `json:"resolved_by,omitempty"`     // empty if the cause went away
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
	// Partner is what the notifier in the parameter partner has last said about its mails, if it has said so.
	Partner *MailReceipt `json:"partner,omitempty" cbor:"-"`
}

// MailReceipt says how far a notifier has mailed the events. It is that notifier's claim.
type MailReceipt struct {
	// To is a digest of the recipients and of the lowest severity that they get.
	To string `json:"to" cbor:"1,keyasint"`
	// Start and Seq are feed positions. The recipients have all events up to Seq, except for those that were
	// resolved by Start.
	Start uint64 `json:"start" cbor:"2,keyasint"`
	Seq   uint64 `json:"seq" cbor:"3,keyasint"`
	// Reminded is when the notifier has last repeated open events, in seconds since 1970, or 0.
	Reminded int64 `json:"reminded,omitempty" cbor:"4,keyasint,omitempty"`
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

// The kinds of event. make reference writes docs/reference/events.md from their comments, which all have one form.
const (
	// EventRolloutHalted (critical) opens when a wave or the late machines have failed beyond the rollout's limits, or
	// no canary has run the change. It is resolved when the rollout is resumed, aborted or rolled back.
	EventRolloutHalted EventKind = "rollout_halted"
	// EventRolloutFailing (warning) opens when a rollout still runs after five minutes, with more failures than
	// health.queue.max_failing_percent. It is resolved when the rollout ends or recovers.
	EventRolloutFailing EventKind = "rollout_failing"
	// EventRolloutWaiting (warning) opens when nothing has started, finished or been downloaded for
	// health.queue.max_pending, and no agent waits for a window, a freeze or a hold; or when a rollout needs a person:
	// it stays paused, a broken machine stops its site, or a machine has no room or no window for it. It is resolved
	// when the rollout goes on, or is aborted.
	EventRolloutWaiting EventKind = "rollout_waiting"
	// EventRolloutFailed (critical if a change succeeded nowhere, else warning) opens when a rollout has finished with
	// failures on the agents that are online, or at once when an agent has lost its journal;
	// its retries and follow-ups count as part of it. It is resolved when a
	// later rollout has succeeded on these agents, when the rollout is rolled back, or by "redflag events resolve".
	EventRolloutFailed EventKind = "rollout_failed"
	// EventRolloutFinished (info) opens when a change has succeeded on all agents that are online. It is resolved at
	// once.
	EventRolloutFinished EventKind = "rollout_finished"
	// EventRolloutHarmed (critical) opens when agents are lost or unwell after their change. It is resolved when the
	// agents are back or the rollout is aborted; after its end, by "redflag events resolve".
	EventRolloutHarmed EventKind = "rollout_harmed"
	// EventUpdatesBlocked (critical if security updates are missing and a person has yet to act, else warning) opens when a stopped patch set
	// blocks versions that machines lack, or for which another set waits. It is resolved when the stopped rollout is
	// resumed, when a set that passes the block has proved the versions, or when nothing needs them any more.
	EventUpdatesBlocked EventKind = "updates_blocked"

	// EventPolicyFailed (critical) opens when a run of a policy could not do its work. It is resolved when a run
	// succeeds, or when the policy is removed.
	EventPolicyFailed EventKind = "policy_failed"
	// EventPolicyMissed (critical for a date, else warning) opens when no run has reported six hours after the start of
	// a policy's date, or for a week. It is resolved when a run reports, or when the policy is removed.
	EventPolicyMissed EventKind = "policy_missed"
	// EventPolicyIncomplete (warning) opens when a run of a policy has left out a repository of its machines, or
	// machines keep back an update whose file the nodes cannot get. It is resolved when a run finds neither.
	EventPolicyIncomplete EventKind = "policy_incomplete"
	// EventPolicyPaused (warning) opens when a policy has been paused for a week, and one of its dates waits. It is
	// resolved when the policy is resumed or removed.
	EventPolicyPaused EventKind = "policy_paused"
	// EventPolicyDuplicated (warning) opens when two timers take turns at running one policy. It is resolved when the
	// credential of one is revoked, or when only one has reported for 26 hours.
	EventPolicyDuplicated EventKind = "policy_duplicated"
	// EventPolicyWithoutCanary (warning) opens when no machine of a policy has the label of its canaries. It is resolved
	// when one has the label, or when the policy is removed.
	EventPolicyWithoutCanary EventKind = "policy_without_canary"

	// EventRegionSilent (critical) opens when more than half of a region's agents are silent, and at least five; or
	// when the region is cut off: for three polls and events.node_after, none of its nodes has answered and most of
	// its agents have polled no other. It is resolved when at most a quarter are silent; if the region was cut off,
	// when a node or half of the agents answer.
	EventRegionSilent EventKind = "region_silent"
	// EventAgentsSilent (warning) opens when agents have missed three polls, and events.silent_after is over; a reboot
	// by a command gets 15 minutes more. It is resolved when the agents poll, or are revoked.
	EventAgentsSilent EventKind = "agents_silent"
	// EventAgentsDegraded (warning) opens when machines report that they cannot work: a disk is full or read-only. It
	// is resolved when they can work again.
	EventAgentsDegraded EventKind = "agents_degraded"
	// EventAgentsDamaged (warning) opens when a stored payload has gone bad on a machine's disk. It is resolved when a
	// day has passed without more damage.
	EventAgentsDamaged EventKind = "agents_damaged"
	// EventRebootDeferred (warning) opens when machines have left out a reboot, because they would not come back as they
	// are. It is resolved when they have rebooted, or the reason has gone.
	EventRebootDeferred EventKind = "reboot_deferred"
	// EventServicesEnded (warning) opens when an outdated agent has rebooted, and so ended a service that is not
	// enabled. It is resolved by "redflag events resolve".
	EventServicesEnded EventKind = "services_ended"
	// EventAgentsRestarting (warning) opens when an agent has restarted four times, each within ten minutes of the
	// last. It is resolved when the agent has run for ten minutes.
	EventAgentsRestarting EventKind = "agents_restarting"
	// EventAgentsCloned (warning) opens when two processes poll with one identity. It is resolved when one of them has
	// polled alone for ten minutes.
	EventAgentsCloned EventKind = "agents_cloned"
	// EventAgentsWithdrawn (warning) opens when machines have a version that was rolled back, because they are off or
	// their rollback failed. It is resolved when they have another version.
	EventAgentsWithdrawn EventKind = "agents_withdrawn"
	// EventAgentsHeld (warning) opens when a hold has kept a change waiting for health.queue.max_pending. It is
	// resolved when the change goes on or ends, or waits for something else.
	EventAgentsHeld EventKind = "agents_held"
	// EventAgentsOutdated (warning) opens when agents are so old that they get nothing but their update; there is one
	// event for the fleet. It is resolved when all of them are updated or revoked.
	EventAgentsOutdated EventKind = "agents_outdated"
	// EventSecurityOverdue (warning) opens when machines have lacked a security update for events.security_after, as
	// "redflag compliance" counts it. It is resolved when a scan finds the update installed and running, or its lack
	// is accepted.
	EventSecurityOverdue EventKind = "security_overdue"
	// EventSecurityUnknown (warning) opens when a scan fails, is over 8 days old, or shows that machines cannot see
	// all security updates because of their sources, their release or their allowance, or have lacked an update that
	// nobody can judge for a day; there is one event for each region and cause. It is resolved when a scan shows that
	// they can see them.
	EventSecurityUnknown EventKind = "security_unknown"

	// EventAllowanceLow (warning) opens when a site has used 80 % of its allowance. It is resolved when the next
	// period begins, or the limit is raised.
	EventAllowanceLow EventKind = "allowance_low"
	// EventAllowanceWaiting (warning) opens when a download waits for the allowance of its site. It is resolved when
	// no download waits.
	EventAllowanceWaiting EventKind = "allowance_waiting"
	// EventSiteCopies (warning) opens when a file has crossed the link of a site 1.5 times or more, for example because
	// its machines cannot reach each other, or are not on at the same time. It is resolved when they reach each other again, or
	// have shared a later file.
	EventSiteCopies EventKind = "site_copies"

	// EventNodeLost (critical) opens when a node has been unreachable for events.node_after, and its region is not cut
	// off. It is resolved when the node is back, or removed.
	EventNodeLost EventKind = "node_lost"
	// EventNodeUnhealthy (critical) opens when a health check of a node has been critical for events.node_after. It is
	// resolved when the check is no longer critical.
	EventNodeUnhealthy EventKind = "node_unhealthy"
	// EventFileMissing (critical) opens when a machine needs a file of a published version that no running node has, and
	// that neither its source nor another machine can supply. It is resolved when a node has the file again, or no machine
	// has asked for it for an hour.
	EventFileMissing EventKind = "file_missing"
	// EventExpiryNear (warning) opens when the CA, signed metadata, a key or a node's certificate is near its end. It
	// is resolved when that is renewed, or the key is revoked.
	EventExpiryNear EventKind = "expiry_near"
	// EventExpiryDue (critical) opens when the CA, signed metadata, a key or a node's certificate has expired, or the
	// cluster depends on it and less than a day is left. It is resolved when that is renewed, or the key is revoked.
	EventExpiryDue EventKind = "expiry_due"

	// EventNotifierSilent (critical) opens when "redflag notify" has not read the events for 26 hours, or has failed to
	// pass them on for as long; a notifier with a standby gets four days. It is resolved when it works again, or by
	// "redflag events resolve" if it is gone for good.
	EventNotifierSilent EventKind = "notifier_silent"

	// EventClusterRestored (warning) opens when a backup or a snapshot was restored. It is resolved by "redflag events
	// resolve"; until then no follow-up replaces an installed version.
	EventClusterRestored EventKind = "cluster_restored"
)

// EventKinds lists the kinds that nodes of this version record.
var EventKinds = []EventKind{
	EventRolloutHalted, EventRolloutFailing, EventRolloutWaiting, EventRolloutFailed, EventRolloutFinished, EventRolloutHarmed,
	EventPolicyFailed, EventPolicyMissed, EventPolicyIncomplete, EventPolicyPaused, EventPolicyDuplicated, EventPolicyWithoutCanary,
	EventRegionSilent, EventAgentsSilent, EventAgentsDegraded, EventAgentsRestarting, EventAgentsCloned, EventAgentsWithdrawn,
	EventAgentsHeld, EventAgentsDamaged, EventSecurityOverdue, EventNodeLost, EventNodeUnhealthy, EventExpiryNear, EventExpiryDue, EventNotifierSilent,
	EventClusterRestored, EventSecurityUnknown, EventAllowanceLow, EventAllowanceWaiting, EventSiteCopies, EventUpdatesBlocked,
	EventFileMissing, EventServicesEnded, EventAgentsOutdated, EventRebootDeferred,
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
	{Key: SettingSecurityAfter, Type: SettingDuration, Default: "168h", Min: "0s", Max: "8784h", Scope: ScopeCluster, Description: "how long a machine may be missing a security update before an event is opened"},
	{Key: SettingEventsQuiet, Type: SettingDuration, Default: "1h", Min: "0s", Max: "168h", Scope: ScopeCluster, Description: "minimum time before an open event is announced again because it affects more agents; an event that comes and goes stays open for as long"},
}
