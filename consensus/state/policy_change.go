package state

import (
	"strings"
	"unicode"

	"redflag/api"
)

// maxPauseReason limits the reason of a pause, in bytes.
const maxPauseReason = 300

// PausePolicy pauses or resumes a patch policy. The state only records this. The timer that runs the policy reads it
// and obeys.
type PausePolicy struct {
	Name   string `cbor:"1,keyasint"`
	By     string `cbor:"2,keyasint"`
	Reason string `cbor:"3,keyasint,omitempty"`
	Resume bool   `cbor:"4,keyasint,omitempty"`
}

func (PausePolicy) entryType() EntryType { return TypePausePolicy }

func (e PausePolicy) apply(t *tx) []*api.Error { return singleResult(e.change(t)) }

func (e PausePolicy) change(t *tx) *api.Error {
	if len(e.Reason) > maxPauseReason || strings.ContainsFunc(e.Reason, unicode.IsControl) {
		return api.Errorf(api.CodeInvalid, "the reason must be one line of up to %d bytes", maxPauseReason).WithHint("name a ticket instead of quoting it")
	}
	var row policyRow
	if !t.get(idKey(keyPolicy, e.Name), &row) {
		return NoPolicyError(e.Name)
	}
	switch {
	case e.Resume:
		row.Pause = nil
	case row.hasOldTimer():
		return api.Errorf(api.CodeConflict, "the policy %s is not paused, because its timer has not shown that it would obey", e.Name).
			WithHint("update redflag on the timer's computer, and wait for its next run; or stop it there: sudo systemctl stop redflag-patches.timer")
	case row.Pause == nil:
		row.Pause = &api.PolicyPause{By: e.By, Reason: e.Reason, Since: t.now}
	case e.Reason != "": // a second pause updates the reason, and keeps the time of the first
		row.Pause.By = e.By
		row.Pause.Reason = e.Reason
	}
	t.put(idKey(keyPolicy, e.Name), row)
	return nil
}

// hasOldTimer reports whether the policy's last run used a version of RedFlag that cannot be paused. The report of
// such a run has a date but names no computer. The date is checked because the report from setting up a policy has no
// date, and is not a run.
func (r *policyRow) hasOldTimer() bool { return r.Report.Computer == "" && r.Report.Date != "" }

// RemovePolicy makes the cluster forget a policy. If a timer still has the file, its next run reports it again.
type RemovePolicy struct {
	Name string `cbor:"1,keyasint"`
	By   string `cbor:"2,keyasint"`
	// File is set when a timer reports that this file no longer has the policy. The policy is then removed only if that
	// timer and file reported it last, so that a node cannot trick one timer into removing another's policy.
	File string `cbor:"3,keyasint,omitempty"`
}

func (RemovePolicy) entryType() EntryType { return TypeRemovePolicy }

func (e RemovePolicy) apply(t *tx) []*api.Error {
	var row policyRow
	if !t.get(idKey(keyPolicy, e.Name), &row) {
		return singleResult(NoPolicyError(e.Name))
	}
	isOwn := row.By == e.By && row.Report.File == e.File
	if e.File != "" && !isOwn {
		return singleResult(api.Errorf(api.CodeConflict, "the policy %s stays, because it now has another timer or another file", e.Name))
	}
	t.delete(idKey(keyPolicy, e.Name))
	return singleResult(nil)
}

// NoPolicyError returns the error for a policy that the cluster does not know.
func NoPolicyError(name string) *api.Error {
	return api.Errorf(api.CodeNotFound, "there is no policy %.80s", name).WithHint("list them: redflag policies")
}
