package conditions

import (
	"strconv"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/text"
	"redflag/node/events"
	"redflag/node/patching/compliance"
)

// maxNamed is the number of packages in a cause.
const maxNamed = 3

// minute is the layout of a time in a cause. The end of an exception needs it too, because that is midnight in its author's zone.
const minute = "2006-01-02 15:04 MST"

// verdict is a condition, and what the views must know about it.
type verdict struct {
	api.Condition
	// hasEvent says that an unresolved event tells of the same thing.
	hasEvent bool
	// hasFleetEvent says so of an event that names no machine, and which a reader with a scope may not see.
	hasFleetEvent bool
	// command is the one that the words name. A reader may not see what an earlier owner of the machine has done.
	command *api.Command
}

func newVerdict(code api.ConditionCode, since time.Time, cause, next string) verdict {
	return verdict{Condition: api.Condition{Code: code, Since: since, Cause: text.OneLine(cause), Next: next}}
}

func (v verdict) withoutCommand() verdict {
	v.Cause = "this comes from a rollout that you cannot see"
	if v.Next != "" {
		v.Next = "ask an operator who sees the whole fleet"
	}
	return v
}

// rules has the rules in the order in which they are tried. A rule that does not apply returns no code.
var rules = []func(*facts) verdict{
	damagedByChange,
	silent,
	unableToWork,
	outdatedAgent,
	alwaysOffInWindow,
	overdue,
	withoutPlan,
	unknown,
	scheduled,
	accepted,
	excluded,
	notManaged,
	awaitsPatchSet,
}

// decide returns the verdict on a machine that is not revoked.
func decide(f *facts) verdict {
	for _, rule := range rules {
		if v := rule(f); v.Code != "" {
			return v
		}
	}
	return newVerdict(api.ConditionUpToDate, f.KnownSince, "its scan of "+f.Scanned.Format(minute)+" shows that it has its security updates, and runs them", "")
}

func damagedByChange(f *facts) verdict {
	s := f.setback
	if s == nil {
		return verdict{}
	}
	v := newVerdict(api.ConditionBroken, s.since, "a change of "+s.artifact+" "+s.what, "see what it has done: redflag agents show "+f.id)
	if s.command != nil {
		v.Cause = s.command.What() + " " + s.what
		v.Next = "see what has happened: redflag commands show " + s.command.ID
	}
	v.command = s.command
	v.hasEvent = f.event(events.FailureKinds...) != nil
	return v
}

func silent(f *facts) verdict {
	e := f.event(silenceKinds...)
	if e == nil {
		return verdict{}
	}
	v := ofEvent(api.ConditionSilent, e, "it no longer contacts the servers",
		"check that it is on and connected, and run there: sudo redflag agent status")
	if at := f.lastPoll(); !at.IsZero() {
		v.Since = at
	}
	return v
}

// faults has the cause for each kind of event that makes a machine broken.
var faults = []struct {
	kind  api.EventKind
	cause string
}{
	{api.EventAgentsDegraded, "its disk is full or read-only, so it cannot install anything"},
	{api.EventServicesEnded, "a reboot has ended a service that was running but is not enabled"},
	{api.EventAgentsCloned, "several machines use its identity"},
	{api.EventAgentsRestarting, "its agent keeps restarting"},
	{api.EventAgentsWithdrawn, "it still has a version that was rolled back"},
}

func unableToWork(f *facts) verdict {
	for _, fault := range faults {
		if e := f.event(fault.kind); e != nil {
			return ofEvent(api.ConditionBroken, e, fault.cause, "see what to do: redflag events show "+strconv.FormatUint(e.ID, 10))
		}
	}
	return verdict{}
}

// outdatedAgent comes before all rules that read scans, because the last scan that counts may be from long ago.
func outdatedAgent(f *facts) verdict {
	e := f.event(api.EventAgentsOutdated)
	if e == nil {
		return verdict{}
	}
	code, cause := api.ConditionUnknown, "its agent is too old, so it gets nothing but its update, and its scans do not count"
	if f.Overdue {
		code, cause = api.ConditionOverdue, missingWords(f.Missing)+"; "+cause
	}
	return ofEvent(code, e, cause, "update the agent: redflag agents update --version VERSION --to agent:"+f.id)
}

func alwaysOffInWindow(f *facts) verdict {
	e := f.missedWindows()
	if e == nil {
		return verdict{}
	}
	return ofEvent(api.ConditionOverdue, e, "it was off during three of its maintenance windows, although it was online in between",
		"give it a window in which it is on: redflag settings set maintenance.windows='daily 12:00-13:00 local' --agent "+f.id)
}

// ofEvent returns a verdict that repeats what an event has found. Of several machines, only the first has had the
// problem since the event opened, and the event does not say which one that is.
func ofEvent(code api.ConditionCode, e *state.Event, cause, next string) verdict {
	v := newVerdict(code, e.OpenedAt, cause, next)
	if e.Count > 1 {
		v.Since = time.Time{}
	}
	v.hasEvent = true
	return v
}

func overdue(f *facts) verdict {
	if !f.Overdue {
		return verdict{}
	}
	v, p := lacks(f)
	v.Code = api.ConditionOverdue
	v.hasEvent = f.event(api.EventSecurityOverdue) != nil
	switch {
	case p.needsPerson():
	case p.rollout != "":
		v.Next = "see what it waits for: redflag agents show " + f.id
	default:
		v.Next = "install them now: redflag patches fix " + f.Missing[0].Name
	}
	return v
}

func withoutPlan(f *facts) verdict {
	v, p := lacks(f)
	if !p.needsPerson() {
		return verdict{}
	}
	return v
}

func scheduled(f *facts) verdict {
	v, _ := lacks(f)
	if v.Code != "" {
		v.Code = api.ConditionScheduled
	}
	return v
}

// awaitsPatchSet keeps a machine from being green while a set may have updates that its last scan is too old for.
func awaitsPatchSet(f *facts) verdict {
	rollout := f.comingSet()
	if rollout == "" {
		return verdict{}
	}
	v := newVerdict(api.ConditionScheduled, f.Scanned, "its last scan shows no missing security update; rollout "+rollout+" will bring it a patch set", "")
	v.command = &api.Command{AgentID: f.id, RolloutID: rollout}
	return v
}

func accepted(f *facts) verdict {
	if len(f.Accepted) == 0 {
		return verdict{}
	}
	return newVerdict(api.ConditionScheduled, f.Since, missingWords(f.Accepted)+"; an operator has accepted that until "+f.AcceptedUntil.UTC().Format(minute), "")
}

func excluded(f *facts) verdict {
	if len(f.Excluded) == 0 {
		return verdict{}
	}
	return newVerdict(api.ConditionScheduled, f.Since, exclusionWords(f), "")
}

// exclusionWords leaves out the reason, which not every reader may see.
func exclusionWords(f *facts) string {
	words := missingWords(f.Excluded) + "; an operator has excluded that"
	if len(f.Excluded) == 1 && !f.Exclusion.Until.IsZero() {
		words += " until " + f.Exclusion.Until.UTC().Format(minute)
	}
	return words + " (see redflag patches exclude)"
}

// lacks returns what a machine lacks as if there were no plan for it, and the plan. A restart that nobody has planned
// comes first, because the machine looks patched.
func lacks(f *facts) (verdict, plan) {
	var restart, updates plan
	if f.Restart != "" {
		restart = f.planForRestart()
	}
	if len(f.Missing) > 0 && !restart.needsPerson() {
		updates = f.planForUpdates()
		return withPlan(f, api.ConditionNeedsUpdates, missingWords(f.Missing), updates), updates
	}
	if f.Restart != "" {
		v := withPlan(f, api.ConditionNeedsRestart, f.Restart, restart)
		v.hasEvent = f.event(api.EventRebootDeferred) != nil
		return v, restart
	}
	return verdict{}, plan{}
}

func withPlan(f *facts, code api.ConditionCode, cause string, p plan) verdict {
	v := newVerdict(code, f.Since, cause+"; "+p.words, p.next)
	v.hasFleetEvent = p.hasEvent
	if p.rollout != "" {
		v.command = &api.Command{AgentID: f.id, RolloutID: p.rollout}
	}
	return v
}

func missingWords(updates []compliance.Update) string {
	var names []string
	for _, u := range updates[:min(len(updates), maxNamed)] {
		names = append(names, u.Name)
	}
	return "security updates are missing for " + text.Some(names, len(updates), maxNamed)
}

func unknown(f *facts) verdict {
	c := f.Doubt
	if c.Cause == "" || c.Cause == api.CaveatNoManager {
		return verdict{}
	}
	v := newVerdict(api.ConditionUnknown, f.DoubtSince, c.Cause.Words()+": "+c.Reason, Remedy(c.Cause, f.id))
	v.hasEvent = f.event(api.EventSecurityUnknown) != nil
	return v
}

func notManaged(f *facts) verdict {
	switch {
	case f.Doubt.Cause == api.CaveatNoManager:
		return newVerdict(api.ConditionNotManaged, f.DoubtSince, "it has no package manager whose updates RedFlag can read", "")
	case f.ServicesUnknown:
		return newVerdict(api.ConditionNotManaged, f.KnownSince, "it has its security updates, but only an agent with --system can see whether its services run them", "")
	}
	return verdict{}
}

func revoked(a *api.Agent) verdict {
	return newVerdict(api.ConditionRevoked, a.RevokedAt, "it is no longer a member of the fleet", "")
}

func neverScanned(a *api.Agent) verdict {
	return newVerdict(api.ConditionUnknown, a.EnrolledAt, api.CaveatNoScan.Words()+": "+compliance.NeverScanned, Remedy(api.CaveatNoScan, a.ID))
}

func unreadable(node string) verdict {
	return newVerdict(api.ConditionUnknown, time.Time{}, "node "+node+" cannot read its history of scans", "ask another node with --server")
}
