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
var PolicyKinds = []api.EventKind{api.EventPolicyFailed, api.EventPolicyMissed, api.EventPolicyIncomplete}

// missedDate ends the subject of the event for a date without a run. Mere silence has another subject, because the
// severity of an event never changes.
const missedDate = "/date"

// findPolicies returns a finding for each policy whose run has failed, is missing, or has left out a package source.
func findPolicies(st *state.Machine, now time.Time) (found []state.Finding) {
	add := func(f state.Finding, cause string, at time.Time) {
		f.Part = cause
		f.Time = at
		found = append(found, f)
	}
	for _, p := range st.Policies(now) {
		if p.Failure.Message != "" {
			add(finding(api.EventPolicyFailed, p.Name, api.SeverityCritical), p.Failure.Message, time.Time{})
		}
		if p.LeftOut.Message != "" {
			add(finding(api.EventPolicyIncomplete, p.Name, api.SeverityWarning), p.LeftOut.Message, time.Time{})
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
	const readLog = "see why on the timer's machine: journalctl -u redflag-patches"
	const forget = "; if you have removed the policy: redflag events resolve {id}"
	name, missed := strings.CutSuffix(e.Subject, missedDate)
	if e.Kind == api.EventPolicyFailed {
		return wording{"policy {subject} has failed: {part}", cmp.Or(st.PolicyReport(name).Failure.Hint, readLog) + forget}
	}
	if e.Kind == api.EventPolicyIncomplete {
		return wording{"policy {subject} is incomplete: {part}", cmp.Or(st.PolicyReport(name).LeftOut.Hint, readLog)}
	}
	summary := "policy {subject} has not run since {time}"
	if missed {
		summary = "policy {subject} has not run for its date {time}"
	}
	if e.Part != "" {
		return wording{summary + ": the credential of {part} has expired or is revoked", lockedOutAdvice(st, e.Part) + forget}
	}
	return wording{summary + ": its timer is off, or does not reach the cluster", timerAdvice + forget}
}

const timerAdvice = "on the timer's machine: systemctl enable --now redflag-patches.timer, and read journalctl -u redflag-patches"

func lockedOutAdvice(st *state.Machine, id string) string {
	if o, ok := st.Operator(id); ok && o.RevokedAt.IsZero() {
		return CredentialAdvice(&o.Operator)
	}
	return "give the timer a new credential: redflag operator create NAME --role operator --ttl 1y --out FILE"
}
