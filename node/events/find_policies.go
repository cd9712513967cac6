package events

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

// PolicyKinds are the kinds of event about standing policies. Their subjects begin with the policy's name.
var PolicyKinds = []api.EventKind{
	api.EventPolicyFailed, api.EventPolicyMissed, api.EventPolicyIncomplete, api.EventPolicyPaused, api.EventPolicyDuplicated,
	api.EventPolicyWithoutCanary,
}

// missedDate ends the subject of the event for a date without a run. Mere silence has another subject, because the
// severity of an event never changes.
const missedDate = "/date"

// longestQuietPause is how long a pause may keep back a date before somebody is reminded of it.
const longestQuietPause = 7 * 24 * time.Hour

// findPolicies returns a finding for each policy whose run has failed, is missing, or has left out a package source, whose
// pause may be forgotten, that has two timers, or that has no canary.
func findPolicies(st *state.Machine, now time.Time) (found []state.Finding) {
	add := func(f state.Finding, cause string, at time.Time) {
		f.Part = cause
		f.Time = at
		found = append(found, f)
	}
	for _, p := range st.Policies(now) {
		if p.Failure.Message != "" && !isDealtWith(st, p.Failure.Message) {
			add(finding(api.EventPolicyFailed, p.Name, api.SeverityCritical), p.Failure.Message, time.Time{})
		}
		if p.LeftOut.Message != "" {
			add(finding(api.EventPolicyIncomplete, p.Name, api.SeverityWarning), p.LeftOut.Message, time.Time{})
		}
		if p.Pause != nil && p.Result == "paused" && now.Sub(p.Pause.Since) > longestQuietPause {
			add(finding(api.EventPolicyPaused, p.Name, api.SeverityWarning), p.Pause.String(), time.Time{})
		}
		if p.OtherTimer != nil {
			both := []string{p.Timer().String(), p.OtherTimer.String()}
			slices.Sort(both) // they take turns
			add(finding(api.EventPolicyDuplicated, p.Name, api.SeverityWarning), strings.Join(both, " and "), time.Time{})
		}
		if hasNoCanary(st, &p.PolicyReport) {
			labels := strings.ReplaceAll(p.FirstWave.String(), "label:", "")
			add(finding(api.EventPolicyWithoutCanary, p.Name, api.SeverityWarning), labels, time.Time{})
		}
		if !p.Missed.IsZero() {
			add(finding(api.EventPolicyMissed, p.Name+missedDate, api.SeverityCritical), lockedOut(st, p.By, now), p.Missed)
		}
		if p.Silent && (p.Missed.IsZero() || IsUnresolved(st, api.EventPolicyMissed, p.Name)) {
			add(finding(api.EventPolicyMissed, p.Name, api.SeverityWarning), lockedOut(st, p.By, now), p.LastRun)
		}
	}
	return found
}

// hasNoCanary reports whether a policy has machines, and its next rollout would be refused because none of them has the
// label of its first wave.
func hasNoCanary(st *state.Machine, report *api.PolicyReport) bool {
	if report.FirstWave == nil || len(report.FirstWave.Labels) == 0 {
		return false
	}
	canaries := api.Selector{Labels: report.FirstWave.Labels}
	if canaries.Validate() != nil || report.Selector.Validate() != nil {
		return false
	}
	machines := st.Selected(report.Selector)
	return !machines.IsEmpty() && !machines.Intersects(st.Selected(canaries))
}

// stoppedRollout matches the failure of a run that has found one of its rollouts stopped.
var stoppedRollout = regexp.MustCompile(`^(?:nothing starts while )?rollout (\S+) is (?:halted|paused)`)

// stoppedBy returns the stopped rollout for which a run has failed, or "".
func stoppedBy(failure string) string {
	if m := stoppedRollout.FindStringSubmatch(failure); m != nil {
		return m[1]
	}
	return ""
}

// isDealtWith reports whether a run has failed for a rollout that is no longer stopped. The next run may be an hour away.
func isDealtWith(st *state.Machine, failure string) bool {
	r, known := st.Rollout(stoppedBy(failure))
	return known && r.State != api.RolloutHalted && r.State != api.RolloutPaused
}

// lockedOut returns the ID of an operator if its credential no longer works, and otherwise "". Its runs cannot report that.
func lockedOut(st *state.Machine, id string, now time.Time) string {
	o, ok := st.Operator(id)
	if !ok || !o.Live(now) {
		return id
	}
	return ""
}

// varying matches what can differ in each run that has the same error: times, counts, ports and IDs.
var varying = regexp.MustCompile(`\w*\d\w*`)

// hasNewCause reports whether the event of a policy is announced again, because it now has another cause.
func hasNewCause(last *state.Event, f *state.Finding) bool {
	if !slices.Contains(PolicyKinds, f.Kind) || f.Part == "" { // a renewed credential only waits for the next run
		return false
	}
	return varying.ReplaceAllString(f.Part, "0") != varying.ReplaceAllString(last.Part, "0")
}

// policyWords returns the wording of a policy's event. The remedy of a run's problem is in the last report.
func policyWords(st *state.Machine, e *state.Event) wording {
	const readLog = "see why, on the computer that runs the policy: journalctl -u redflag-patches"
	name, missed := strings.CutSuffix(e.Subject, missedDate)
	report := st.PolicyReport(name)
	policy := policyMachines(st, &report) + "policy {subject}"
	if e.Kind == api.EventPolicyPaused {
		return wording{policy + " is still {part}", "to patch again: redflag policies resume " + name}
	}
	if e.Kind == api.EventPolicyWithoutCanary {
		return wording{
			policy + " has no canary, because none of its machines has the label {part}",
			"give that label to a machine that shall go first: redflag agents label MACHINE {part}",
		}
	}
	if e.Kind == api.EventPolicyDuplicated {
		return wording{"policy {subject} is run by two timers, whose files may differ: {part}", twoTimersAdvice}
	}
	orForget := func(advice string) string { return withWayOut(advice, e.Kind, &report) }
	if e.Kind == api.EventPolicyFailed {
		return wording{policy + " has failed: {part}", orForget(cmp.Or(report.Failure.Hint, readLog))}
	}
	if e.Kind == api.EventPolicyIncomplete {
		return wording{policy + " is incomplete: {part}", cmp.Or(report.LeftOut.Hint, readLog)}
	}
	summary := policy + " has not run since {time}"
	if missed {
		summary = policy + " has not run for its date {time}"
	}
	if e.Part != "" {
		return wording{summary + ": the credential of {part} has expired or is revoked", orForget(lockedOutAdvice(st, e.Part))}
	}
	return wording{summary + ": its timer is off, or does not reach the cluster", orForget(timerAdvice)}
}

// policyMachines begins the summary of a policy's event with its machines. It is empty if no run has reported them.
func policyMachines(st *state.Machine, report *api.PolicyReport) string {
	if report.Selector.Validate() != nil {
		return ""
	}
	machines := st.Selected(report.Selector)
	if machines.IsEmpty() {
		return ""
	}
	return nameMachines(firstMachines(st, machines), int(machines.GetCardinality())) + " may miss scheduled updates: "
}

// withWayOut adds what to do if the policy or its timer is gone, unless the advice has an alternative already. A stored
// report without a computer has no text that the setup could offer, and its timer may not have told of a removed file.
func withWayOut(advice string, kind api.EventKind, report *api.PolicyReport) string {
	switch {
	case strings.Contains(advice, "; "):
		return advice
	case report.Computer == "":
		return advice + "; if you have removed the policy: redflag events resolve {id}"
	case kind == api.EventPolicyMissed:
		return advice + "; if that computer is gone, on another one: redflag patches setup"
	}
	return advice
}

const twoTimersAdvice = "on the computer that should not run it: sudo systemctl disable --now redflag-patches.timer; " +
	"if each has its own credential, you can revoke one: redflag operator revoke NAME"

const timerAdvice = "switch on the computer that runs the policy, and if it is on, run there: sudo systemctl enable --now redflag-patches.timer"

func lockedOutAdvice(st *state.Machine, id string) string {
	if o, ok := st.Operator(id); ok && o.RevokedAt.IsZero() {
		renew, _, _ := strings.Cut(CredentialAdvice(&o.Operator), "; ")
		return renew
	}
	return "give the timer a new credential: redflag operator create NAME --role operator --ttl 1y --out FILE"
}
