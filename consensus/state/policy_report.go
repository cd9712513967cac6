package state

import (
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
	"redflag/internal/wire/protocol"
)

// maxPolicies limits the number of policies, because one API response lists them all.
const maxPolicies = 500

// maxFirstWave limits the encoded size of the first wave in a policy's report, in bytes.
const maxFirstWave = 8 << 10

// ReportPolicy stores the latest report of a patch policy, and replaces the previous one.
type ReportPolicy struct {
	Name   string           `cbor:"1,keyasint"`
	By     string           `cbor:"2,keyasint"`
	Report api.PolicyReport `cbor:"3,keyasint"`
}

// policyRow is the last report of a policy.
type policyRow struct {
	ReportPolicy
	At time.Time `cbor:"30,keyasint"`

	Pause *api.PolicyPause `cbor:"31,keyasint,omitempty"`
	// Timers lists the timers that have recently reported this policy, the latest first.
	Timers []seenTimer `cbor:"32,keyasint,omitempty"`
}

func (ReportPolicy) entryType() EntryType { return TypeReportPolicy }

func (e ReportPolicy) apply(t *tx) []*api.Error { return singleResult(e.record(t)) }

func (e ReportPolicy) record(t *tx) *api.Error {
	if err := e.check(); err != nil {
		return toAPIError(err)
	}
	others, err := policyRows(t.batch)
	t.fail(err)
	others = slices.DeleteFunc(others, func(p policyRow) bool { return p.Name == e.Name })
	if len(others) >= maxPolicies {
		return api.Errorf(api.CodeConflict, "the cluster knows %d policies already", maxPolicies).
			WithHint("remove those whose timers are gone: redflag policies remove NAME")
	}
	for _, p := range others {
		// An empty selector means that the policy's file could not be parsed, so the report was named after the file.
		namedByFile := p.Report.Selector.IsEmpty()
		if namedByFile && p.Report.File == e.Report.File && p.By == e.By {
			t.delete(idKey(keyPolicy, p.Name))
		}
	}
	row := policyRow{ReportPolicy: e, At: t.now}
	var last policyRow
	t.get(idKey(keyPolicy, e.Name), &last)
	row.Pause = last.Pause
	row.Timers = withTimerReport(last.Timers, api.PolicyTimer{By: e.By, Computer: e.Report.Computer}, t.now)
	t.put(idKey(keyPolicy, e.Name), row)
	return nil
}

func (e ReportPolicy) check() error {
	r := &e.Report
	if max(len(r.Next), len(r.Warnings)) > protocol.MaxPolicyList {
		return errOutOfRange("the number of the policy's dates or warnings")
	}
	texts := []string{r.File, r.Date, r.Result, r.Set}
	for _, p := range append([]api.PolicyProblem{r.Failure, r.LeftOut}, r.Warnings...) {
		texts = append(texts, p.Message, p.Hint)
	}
	if slices.ContainsFunc(texts, func(s string) bool { return len(s) > protocol.MaxPolicyText }) {
		return errOutOfRange("the length of a text in the policy's report")
	}
	if len(r.Computer) > protocol.MaxPolicyComputer || !fitsEncoded(r.FirstWave, maxFirstWave) || !fitsEncoded(r.Signed, protocol.MaxSignedPolicy) {
		return errOutOfRange("the length of the policy's computer, first wave or file")
	}
	if err := checkID("name of the policy", e.Name); err != nil {
		return err
	}
	if r.Selector.IsEmpty() && r.Failure.Message != "" {
		return nil
	}
	return r.Selector.Validate()
}

// fitsEncoded reports whether the encoding of a value has no more than the given number of bytes.
func fitsEncoded(value any, most int) bool {
	encoded, err := marshal(value)
	return err == nil && len(encoded) <= most
}

func policyRows(db pebble.Reader) (all []policyRow, err error) {
	from, to := kindSpan(keyPolicy)
	err = scanRows(db, from, to, func(_, value []byte) (bool, error) {
		var row policyRow
		err := unmarshal(value, &row)
		all = append(all, row)
		return true, err
	})
	return all, err
}

// resolvingRemovesPolicy reports whether resolving an event of this kind by hand also removes the event's policy.
func resolvingRemovesPolicy(kind api.EventKind) bool {
	return kind == api.EventPolicyMissed || kind == api.EventPolicyFailed
}

// forgetPolicy deletes the stored report of the policy that an event is about. If a timer still runs the policy, the
// next run reports the policy again. forgetPolicy refuses to delete a paused policy, because the pause would be lost.
func (t *tx) forgetPolicy(e *Event) *api.Error {
	name, _, _ := strings.Cut(e.Subject, "/")
	var row policyRow
	t.get(idKey(keyPolicy, name), &row)
	if row.Pause != nil {
		return api.Errorf(api.CodeConflict, "event %d stays open, because resolving it would end the pause of the policy %s", e.ID, name).
			WithHint("to say that you know of it: redflag events ack %d; if the policy's timer is gone for good: redflag policies remove %s", e.ID, name)
	}
	t.delete(idKey(keyPolicy, name))
	return nil
}
