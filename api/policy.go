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
	// dealt with it and nothing more is known. Until then it is empty, or "paused". Set is the rollout that it is about, if any.
	Result string `json:"result,omitempty" cbor:"5,keyasint,omitempty"`
	Set    string `json:"set,omitempty" cbor:"6,keyasint,omitempty"`
	// Failure says why the run has failed, and LeftOut which package sources the policy cannot approve.
	Failure  PolicyProblem   `json:"failure,omitzero" cbor:"7,keyasint,omitzero"`
	LeftOut  PolicyProblem   `json:"left_out,omitzero" cbor:"8,keyasint,omitzero"`
	Warnings []PolicyProblem `json:"warnings,omitempty" cbor:"9,keyasint,omitempty"`
	// Computer is the host name of the timer. A stored report may lack it and the fields below.
	Computer string `json:"computer,omitempty" cbor:"10,keyasint,omitempty"`
	// FirstWave is the first wave of the policy's rollouts, if they have waves.
	FirstWave *Wave `json:"first_wave,omitempty" cbor:"11,keyasint,omitempty"`
	// Signed is the policy's file. Lists of policies leave it out.
	Signed *SignedPolicy `json:"signed,omitempty" cbor:"12,keyasint,omitempty"`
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
	// Pause is set while the policy is paused.
	Pause *PolicyPause `json:"pause,omitempty"`
	// OtherTimer is a second timer that has taken turns with this one in the last day.
	OtherTimer *PolicyTimer `json:"other_timer,omitempty"`
}

// Timer returns the timer that has sent the last report.
func (p *PolicyStatus) Timer() PolicyTimer { return PolicyTimer{By: p.By, Computer: p.Computer} }

// PolicyTimer tells one timer from another.
type PolicyTimer struct {
	// By is the operator whose credential the timer uses.
	By string `json:"by" cbor:"1,keyasint"`
	// Computer is its host name, if the timer has reported that.
	Computer string `json:"computer,omitempty" cbor:"2,keyasint,omitempty"`
}

// String returns words such as "timer-2 on office".
func (t PolicyTimer) String() string {
	if t.Computer == "" {
		return t.By
	}
	return t.By + " on " + t.Computer
}

// PausePolicyRequest pauses a policy: its timer then signs no patch set and creates no rollout.
type PausePolicyRequest struct {
	// Reason is one line for colleagues and auditors.
	Reason string `json:"reason,omitempty"`
}

// PolicyPause is the pause of a policy.
type PolicyPause struct {
	// By is the operator that has paused the policy. A reader with a scope gets neither it nor Reason.
	By     string `json:"by,omitempty" cbor:"1,keyasint"`
	Reason string `json:"reason,omitempty" cbor:"2,keyasint,omitempty"`
	// Since is when the pause began.
	Since time.Time `json:"since" cbor:"3,keyasint"`
}

// String returns words such as "paused by alice since 2027-01-04 (stocktaking)".
func (p *PolicyPause) String() string {
	words := "paused"
	if p.By != "" {
		words += " by " + p.By
	}
	words += " since " + p.Since.UTC().Format(time.DateOnly)
	if p.Reason != "" {
		words += " (" + p.Reason + ")"
	}
	return words
}

// SignedPolicy is the file of a policy, signed by its timer. Nodes store it unread. A reader verifies it with the keys
// of the delegated role that signs the policy's patch sets.
type SignedPolicy struct {
	// Content is JSON with the policy's name and text, the cluster's first root, and the time of the signature.
	Content []byte `json:"content" cbor:"1,keyasint"`
	// Signatures has the signatures of "redflag-policy/1", a zero byte and Content, by the ID of the key.
	Signatures map[string][]byte `json:"signatures" cbor:"2,keyasint"`
}

// Message returns the bytes that are signed. Their prefix keeps them apart from all else that a key signs.
func (s *SignedPolicy) Message() []byte {
	return append([]byte("redflag-policy/1\x00"), s.Content...)
}
