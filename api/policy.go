package api

import "time"

// PolicyReport is what a run says about its standing policy. Nodes show it, and never start anything because of it.
type PolicyReport struct {
	// File is the path of the policy on the machine that runs it.
	File string `json:"file,omitempty" cbor:"1,keyasint,omitempty"`
	// Selector is empty if no run has been able to read the policy.
	Selector Selector `json:"selector" cbor:"2,keyasint"`
	// Date is the last one that was due, such as 2027-01-12, and Next has the starts of the following ones.
	Date string      `json:"date,omitempty" cbor:"3,keyasint,omitempty"`
	Next []time.Time `json:"next,omitempty" cbor:"4,keyasint,omitempty"`
	// Result says what became of that date: "rolled_out", "quiet", "unchanged", "blocked", or "not_due" if a run has
	// dealt with it and nothing more is known. It is empty until then. Set is the rollout that it is about, if any.
	Result string `json:"result,omitempty" cbor:"5,keyasint,omitempty"`
	Set    string `json:"set,omitempty" cbor:"6,keyasint,omitempty"`
	// Failure says why the run has failed, and LeftOut which package sources the policy cannot approve.
	Failure  PolicyProblem   `json:"failure,omitzero" cbor:"7,keyasint,omitzero"`
	LeftOut  PolicyProblem   `json:"left_out,omitzero" cbor:"8,keyasint,omitzero"`
	Warnings []PolicyProblem `json:"warnings,omitempty" cbor:"9,keyasint,omitempty"`
}

// PolicyProblem says what is wrong with a policy, and what to do next. The zero value is no problem.
type PolicyProblem struct {
	Message string `json:"message" cbor:"1,keyasint"`
	Hint    string `json:"hint,omitempty" cbor:"2,keyasint,omitempty"`
}

// PolicyStatus is the last report of a policy, and whether a later one is overdue.
type PolicyStatus struct {
	Name string `json:"name"`
	PolicyReport
	// LastRun is when the report came, and By is the operator that has signed it. Runs without news report once a day.
	LastRun time.Time `json:"last_run"`
	By      string    `json:"by,omitempty"`
	// Missed is the start of a date for which no run has come in time. Silent says that none has come for a week.
	Missed time.Time `json:"missed,omitzero"`
	Silent bool      `json:"silent,omitempty"`
}
