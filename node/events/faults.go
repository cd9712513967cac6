package events

import (
	"cmp"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/wire/failures"
	"redflag/internal/wire/waits"
)

// This file says what a rollout has done to a machine, and what has become of that since.

// FailureKinds are the kinds of event whose agents have failed in a rollout.
var FailureKinds = []api.EventKind{api.EventRolloutHalted, api.EventRolloutHarmed, api.EventRolloutFailed, api.EventRolloutFailing}

// fate says whether a machine still has its fault.
type fate string

// The fates. One that is empty is not known.
const (
	fateBroken       fate = "still broken, the update is not undone"
	fateFailed       fate = "not repaired yet"
	fateNotInstalled fate = "the update is still not installed"
	fateSilent       fate = "still silent"
	fateUndoing      fate = "the machine is undoing the update"
	fateUndone       fate = "the machine has undone the update by itself"
	fateRecovered    fate = "the machine has undone the update, and works again"
	fateStillDown    fate = "still down, although the machine has tried to undo the update"
	fateRollingBack  fate = "a rollback is under way"
	fateRetrying     fate = "a retry is under way"
	fateRepaired     fate = "repaired since"
)

// fault is the failure of one machine in a rollout.
type fault struct {
	what string
	fate fate
	// command is the one that has failed, and repair the rollout of a rollback or retry that is under way.
	command, repair string
}

// String returns the fault for a summary.
func (f fault) String() string {
	if f.fate == "" {
		return f.what
	}
	return f.what + " (" + string(f.fate) + ")"
}

// faultText says what is wrong with some machines of an event, of which there are total. It names the machine if the
// others may have another fault.
func faultText(st *state.Machine, e *state.Event, machines []string, total int, sees sight) string {
	first := faultOf(st, e, machines[0], sees).String()
	differs := func(id string) bool { return faultOf(st, e, id, sees).String() != first }
	if total > len(machines) || slices.ContainsFunc(machines[1:], differs) {
		return "on " + machines[0] + ", " + first
	}
	return first
}

// faultOf returns the fault of one of an event's machines. That of a resolved event has no fate, because the machine's
// condition says how it is now.
func faultOf(st *state.Machine, e *state.Event, agent string, sees sight) fault {
	f, found := faultIn(st, e.Part, agent)
	if !found {
		f, found = faultIn(st, e.Subject, agent)
	}
	if e.State() == api.EventResolved {
		return fault{what: cmp.Or(f.what, "an update has failed")}
	}
	since := commandsSince(st, e, agent)
	for i := 0; i < len(since) && !found; i++ { // the halt of a follow-up
		if origin(st, since[i].RolloutID, seesAll) == e.Subject && sees(since[i].RolloutID) {
			f, found = faultIn(st, since[i].RolloutID, agent)
		}
	}
	if !found {
		return fault{what: "an update has failed"}
	}
	return withRepair(st, f, since)
}

// commandsSince returns an agent's commands for the artifact of an event that are newer than its rollout, the newest first.
func commandsSince(st *state.Machine, e *state.Event, agent string) (all []api.Command) {
	const most = 20
	filter := state.CommandFilter{Agent: agent, Artifact: e.Artifact}
	for after := ""; len(all) < most; {
		next := st.Commands(filter, after, 1)
		if len(next) == 0 || next[0].RolloutID == e.Subject {
			break
		}
		all = append(all, next[0])
		after = next[0].ID
	}
	return all
}

// faultIn returns how a machine has failed in a rollout, if it has.
func faultIn(st *state.Machine, rolloutID, agent string) (_ fault, found bool) {
	c, ok := st.Command(api.CommandID(rolloutID, agent))
	if !ok {
		return fault{}, false
	}
	r, _ := st.Rollout(rolloutID)
	f := fault{command: c.ID}
	var concern api.Concern
	if i := slices.IndexFunc(r.Concerns, func(c api.Concern) bool { return c.AgentID == agent }); i >= 0 {
		concern = r.Concerns[i]
	}
	switch {
	case concern.Kind == api.ConcernUnwell:
		f.what = failures.Gist(concern.Problem)
		f.fate = cmp.Or(ownRepair(concern.Problem), fateBroken)
	case concern.Kind == api.ConcernLost:
		f.what = "no report since the update began"
		if !r.IsOver() { // a rollout that has ended no longer follows its machines
			f.fate = fateSilent
		}
	case !c.State.Failed():
		return fault{}, false
	case c.Failure == nil:
		f.what = "the update has not finished in time"
		f.fate = fateFailed
	default:
		f.what = failures.Gist(c.Failure.Message)
		f.fate = cmp.Or(ownRepair(c.Failure.Message), fateAfter(&c))
	}
	return f, true
}

// ownRepair returns what a machine says of its own repair, or "".
func ownRepair(message string) fate {
	switch {
	case failures.IsStillDown(message):
		return fateStillDown
	case failures.HasRecovered(message):
		return fateRecovered
	case failures.IsRepairing(message):
		return fateUndoing
	}
	return ""
}

// beforeTheChange has the classes of failure that keep an install from beginning.
var beforeTheChange = []api.ErrorClass{api.ErrorNetwork, api.ErrorVerify, api.ErrorDowngrade, api.ErrorUnsupported, api.ErrorRefused}

// fateAfter returns how a failed command has left its machine.
func fateAfter(c *api.Command) fate {
	installs := c.Kind == api.KindInstall || c.Kind == api.KindUpdateAgent
	switch {
	case c.State == api.StateRolledBack:
		return fateUndone
	case !c.Kind.ChangesMachine():
		return ""
	case failures.FailsCheck(c):
		return fateBroken
	case installs && slices.Contains(beforeTheChange, c.Failure.Class):
		return fateNotInstalled
	}
	return fateFailed
}

// withRepair returns f with what later commands, the newest first, have done about it.
func withRepair(st *state.Machine, f fault, later []api.Command) fault {
	failed, _ := st.Command(f.command)
	for _, c := range later {
		replaces := failed.Artifact != "" && (c.Kind == api.KindInstall || c.Kind == api.KindRollback)
		switch {
		case c.RolloutID == failed.RolloutID:
			return f
		case c.Kind != failed.Kind && !replaces:
		case c.State == api.StateSucceeded && !st.UnhealthyAgents(c.Artifact).Intersects(decode(encode(st, []string{c.AgentID}))):
			f.fate = fateRepaired
			return f
		case c.State.Terminal():
		case c.Kind == api.KindRollback:
			return fault{what: f.what, fate: fateRollingBack, command: f.command, repair: c.RolloutID}
		case c.RetryOf != "":
			return fault{what: f.what, fate: fateRetrying, command: f.command, repair: c.RolloutID}
		}
	}
	return f
}

// failureAdvice returns the next step for an unresolved event of FailureKinds, by the fault of its first machine.
func failureAdvice(st *state.Machine, e *state.Event, sees sight) string {
	const closeEvent = "redflag events resolve {id}"
	var f fault
	if machines := firstMachines(st, decode(e.Agents)); len(machines) > 0 {
		f = faultOf(st, e, machines[0], sees)
	}
	r, _ := st.Rollout(e.Subject)
	failed, _ := st.Command(f.command)
	readWhy := "read why: redflag commands show " + f.command
	switch {
	case e.Kind == api.EventRolloutHalted:
		return waits.HaltAdvice(e.Subject, canRollBack(st, e))
	case outlivesRollout(st, e):
		return outlivedAdvice
	case f.command == "":
		return seeRollout
	case f.repair != "" && !sees(f.repair):
		return "wait for its result: redflag agents show {first}"
	case f.repair != "":
		return "wait for its result: redflag rollout show " + f.repair + " --watch"
	case f.fate == fateSilent:
		return "have somebody look at the screen, the power and the network of {first}"
	case f.fate == fateBroken && canRollBack(st, e):
		return "undo the update on all machines: redflag rollout rollback {subject}"
	case r.State == api.RolloutRunning && e.Kind != api.EventRolloutFailed:
		return "keep the update from further machines: redflag rollout pause {subject}; to see why it fails: redflag rollout show {subject}"
	case !r.State.Ended() && e.Kind == api.EventRolloutHarmed:
		return waits.HaltAdvice(e.Subject, canRollBack(st, e))
	case f.fate == fateRepaired:
		return "close this alert: " + closeEvent
	case e.Kind == api.EventRolloutHarmed:
		return seeRollout + "; if {first} works again, close this alert: " + closeEvent
	case failed.State == api.StateTimedOut: // the command has no output to read
		return "see why: redflag commands --failed --rollout {part}; then: redflag rollout retry {part}"
	case failures.FailsCheck(&failed): // the same version would fail again
		return readWhy + "; this alert ends when a later rollout succeeds there"
	}
	return readWhy + "; once the cause is fixed, try again: redflag rollout retry {part}"
}

// canRollBack reports whether the rollout of an event can be undone.
func canRollBack(st *state.Machine, e *state.Event) bool {
	installs := e.Action == api.KindInstall || e.Action == api.KindUpdateAgent
	upgrades := e.Artifact == api.PatchesArtifact && st.IsUpgrade(e.Version)
	return installs && !upgrades && !st.IsIrreversible(e.Artifact, e.Version)
}
